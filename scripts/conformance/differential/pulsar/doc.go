// Package pulsar compares Flotilla with Apache Pulsar, through pulsar-client-go and the admin API.
package pulsar
