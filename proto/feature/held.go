package feature

// HeldMessages: memory bounds the messages that AMQP and JMS consumers hold. An older leader would adopt only the first
// 125,000 of their locks, and leave the others locked.
const HeldMessages Level = 13
