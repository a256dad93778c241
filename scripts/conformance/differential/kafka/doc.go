// Package kafka compares Flotilla's Kafka listener with Apache Kafka.
//
// A step sends one request, encoded by franz-go, to the broker that a client would choose. Its answer lists every field
// of the response that does not have the protocol's default value. An option with a capital initial, such as Version=3
// or Acks=0, overwrites each field of that name in the request.
//
// A scenario that begins with the verb "secured" runs on a second server, which has users, ACLs and tiered storage.
// There, the option user=NAME sends a step's request as that user, and all other requests come from a super user.
package kafka
