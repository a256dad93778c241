package client

import (
	"context"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// Concern is something about a reader or a disk that an operator should know, such as a stuck group.
type Concern struct {
	What   string `json:"what"`
	Advice string `json:"advice"`
	// Urgent is set if the concern needs action now.
	Urgent bool `json:"urgent"`
}

// Concerns returns what the console's overview adds to Status, beginning with the urgent entries. Older brokers report
// none.
func (a *Admin) Concerns(ctx context.Context) (out []Concern, _ error) {
	r, err := admin(ctx, a, "Status", &pb.StatusRequest{Concerns: true},
		func(cn *conn, ctx context.Context, q *pb.StatusRequest) (*pb.StatusResponse, error) {
			return cn.cluster.Status(ctx, q)
		})
	for _, c := range r.GetConcerns() {
		out = append(out, Concern{What: c.What, Advice: c.Advice, Urgent: c.Urgent})
	}
	return out, err
}
