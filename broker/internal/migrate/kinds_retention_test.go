package migrate_test

import "fmt"

// applyRetention replaces the policy of a queue, and waits until the queue's topic has a value of retention.bytes.
func (s *session) applyRetention(queue, definition, want string) {
	s.importDefinitions("/",
		fmt.Sprintf(`{"policies": [{"name": %q, "pattern": "^%s$", "definition": {%s}}]}`, queue, queue, definition))
	s.eventually("retention.bytes is "+want, func() bool {
		for _, set := range try(s.admin.DescribeTopic(s.ctx, queue)).must(s).Settings {
			if set.Key == "retention.bytes" {
				return set.Value == want
			}
		}
		return false
	})
}

// writeRetentionPolicy leaves a queue whose policy overrides the retention of its topic.
func writeRetentionPolicy(s *session, name string) {
	s.channel("/").declare(name, nil)
	s.applyRetention(name, `"retention-bytes": 4096`, "4096")
}

func checkRetentionPolicy(s *session, name string) {
	s.applyRetention(name, `"max-length": 9`, "1073741824")
}
