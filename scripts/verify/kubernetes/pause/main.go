// Command pause is the sandbox container of the test cluster: it keeps a pod's namespaces open until it is killed.
package main

import "time"

func main() {
	for {
		time.Sleep(time.Hour)
	}
}
