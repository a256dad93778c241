package e2e

import "testing"

func TestOnlyAClusterRestoreKeepsIncarnations(t *testing.T) {
	t.Parallel()
	old := startBackupCluster(t, 1)
	old.CreateTopic("orders", 1, 1)
	want := old.Broker(1).Metadata([]string{"orders"}).Topics[0].Incarnation
	id := old.backup().ID
	c := old.restore(1, id)
	c.must(c.engine(1).RestoreTopic(t.Context(), id, "orders", "copy"))
	for _, topic := range c.Broker(1).Metadata([]string{"orders", "copy"}).Topics {
		if topic.Incarnation < want || (topic.Incarnation == want) != (topic.Name == "orders") {
			t.Errorf("%s has incarnation %d, and the original %d", topic.Name, topic.Incarnation, want)
		}
	}
}
