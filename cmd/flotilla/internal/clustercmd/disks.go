package clustercmd

import (
	"context"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// diskJSON describes the file system of a broker's data directory, which may hold other files too.
type diskJSON struct {
	FreeBytes  int64 `json:"freeBytes"`
	TotalBytes int64 `json:"totalBytes"`
}

// addDisks leaves the disks unknown if the brokers do not tell this user about them.
func (c *ClusterJSON) addDisks(ctx context.Context, admin *client.Admin) {
	if len(c.Brokers) == 0 || c.Brokers[0].State == brokerStarting {
		return
	}
	if history, err := admin.History(ctx, client.HistoryOfBrokers, "", 1); err == nil {
		c.SetDisks(history)
	}
}

// SetDisks takes the disk of each broker from the newest points of the brokers' history.
func (c *ClusterJSON) SetDisks(history []client.Series) {
	free, total := map[int32]int64{}, map[int32]int64{}
	for _, s := range history {
		switch api.Measure(s.Measure) {
		case api.DiskFree:
			free[s.Broker] = newest(s)
		case api.DiskTotal:
			total[s.Broker] = newest(s)
		}
	}
	for i, b := range c.Brokers {
		if size := total[b.ID]; size > 0 {
			c.Brokers[i].Disk = &diskJSON{FreeBytes: min(free[b.ID], size), TotalBytes: size}
		}
	}
}

func (d *diskJSON) cell() string {
	if d == nil {
		return "-"
	}
	used := d.TotalBytes - d.FreeBytes
	return fmt.Sprintf("%s (%d%%)", cli.KnownBytes(used), 100*used/d.TotalBytes)
}
