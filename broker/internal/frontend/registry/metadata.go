package registry

func clusterID(q *request) (any, error) {
	m := q.broker.Metadata([]string{})
	clusters := object{"kafka-cluster": m.ClusterID, "schema-registry-cluster": "schema-registry"}
	return object{"id": "", "scope": object{"path": []string{}, "clusters": clusters}}, nil
}

func serverVersion(q *request) (any, error) {
	return object{"version": q.release, "commitId": ""}, nil
}
