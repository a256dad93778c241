// Package health sets a broker aside that runs but cannot do its work, and brings it back.
//
// Heartbeats find a dead broker. They miss a broker whose disk hangs or is slow, and links that fail or become slow.
// Twice a second, each broker therefore takes these steps:
//
//  1. It samples its disk and its connections (package disktime, contacts.go, history.go).
//  2. It decides about itself, from the sample and the reports of other brokers (rule.go, links.go, distance.go).
//  3. If it has a symptom, it exchanges reports with a few brokers. If it has a finding, it does so with all. Brokers
//     relay reports, so both ends of a failed link hear of each other. A healthy cluster exchanges nothing.
//
// These invariants hold:
//
//  1. Stored data does not depend on this package. It only causes elections, leadership transfers and disconnections,
//     which may happen at any time.
//  2. No step waits for the disk or for the metadata group, since either may be the sick part. Nothing is stored.
//  3. A disk is sick only in comparison with a majority of healthy disks, and the same goes for slow links. A link has
//     failed only while both ends run. So nothing moves in a cluster that is slow as a whole.
//  4. At most a minority of the brokers stays aside. Brokers that decide at the same moment can exceed that until they
//     have each other's reports. A broker that is cut off from the majority cannot know of the others, and is exempt.
//  5. A report expires unless it is repeated, so a broker that has stopped is never taken for sick.
//  6. Durations are counted in steps, so a pause of the process proves nothing.
//  7. What destroys state comes last. Leaderships move at once. A client is disconnected only after ClientGrace, and
//     one with state only if it waits while a majority runs without this broker, or when its lease ends (clients.go).
//  8. Of the two ends of a failed link, the one with which other brokers have lately had more trouble is set aside.
package health
