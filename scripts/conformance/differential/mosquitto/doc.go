// Package mosquitto compares Flotilla's MQTT listener with Mosquitto.
//
// The client encodes and decodes packets with the two Go libraries of Eclipse Paho, and decides itself when to send
// them. The answer to a step is every packet that has arrived on any connection since the previous step.
package mosquitto
