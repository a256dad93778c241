// Package kafka compares Flotilla's Kafka listener with Apache Kafka.
//
// A step sends one request, encoded by franz-go, to the broker that a client would choose. Its answer lists every field
// of the response that does not have the protocol's default value. An option with a capital initial, such as Version=3
// or Acks=0, overwrites each field of that name in the request.
package kafka
