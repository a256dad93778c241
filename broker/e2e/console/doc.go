// Package console tests the pages and actions of the web console on a secured cluster that has all listeners.
package console
