package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// With -synced, Kafka runs each row of the quick form twice: as by default, and with a sync of each batch. Both columns
// are of one cluster, so they share the warm-up of its JVMs.

const (
	syncedName  = "Kafka with syncs"
	syncSetting = "log.flush.interval.messages"
)

func (r *run) isKafka() bool { return r.name == kafkaName || r.name == syncedName }

// withSynced adds the run with syncs after that of Kafka, if -synced asks for it.
func (c *config) withSynced(runs ...*run) []*run {
	i := slices.IndexFunc(runs, (*run).isKafka)
	if !c.synced || i < 0 {
		return runs
	}
	synced := c.newRun(syncedName, runs[i].sys, runs[i].report)
	synced.log, synced.rates, synced.stored = runs[i].log, runs[i].rates, runs[i].stored
	return slices.Insert(slices.Clone(runs), i+1, synced)
}

// withSyncs returns a step during which Kafka syncs each batch. Brokers apply the setting before they learn of the
// topics that the step creates.
func withSyncs(s step) step {
	return func(r *run, ctx context.Context) error {
		kafka := r.sys.(*apache)
		if err := kafka.alterBrokers(ctx, syncSetting, kmsg.IncrementalAlterConfigOpSet, new("1")); err != nil {
			return err
		}
		err := s(r, ctx)
		resetting, cancel := context.WithTimeout(context.WithoutCancel(ctx), trialLimit)
		defer cancel()
		return errors.Join(err, kafka.alterBrokers(resetting, syncSetting, kmsg.IncrementalAlterConfigOpDelete, nil))
	}
}

// alterBrokers changes the default of a setting for all brokers.
func (a *apache) alterBrokers(ctx context.Context, name string, op kmsg.IncrementalAlterConfigOp, value *string) error {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Op: op, Value: value}}}}
	resp, err := req.RequestWith(ctx, a.one)
	if err == nil {
		err = kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("changing %s: %w", name, err)
	}
	return nil
}
