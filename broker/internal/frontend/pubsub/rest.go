package pubsub

import (
	"regexp"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// restBodyMax has room for requestMax in base64.
const restBodyMax = 16 << 20

var unservedPaths = regexp.MustCompile(`^/v1/projects/[^/]+/.*:([gs]etIamPolicy|testIamPermissions)$`)

// noRoute is the error for a REST request that matches no method.
func noRoute(method, path string) error {
	if unservedPaths.MatchString(path) {
		return notServed("IAM")
	}
	return status.Errorf(codes.NotFound, "The Pub/Sub API has no method %s %s.", clip(method), clip(path))
}
