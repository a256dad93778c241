// Package clustercmd has the commands that operate a cluster: cluster, health, top, backup and kubernetes.
package clustercmd
