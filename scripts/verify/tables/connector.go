package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"strings"
)

// pollsPerStatus spares the worker most requests for the status of a healthy task.
const pollsPerStatus = 20

// A connector follows one schema of a source. The schema's table ticks serves awaitDelivery.
type connector struct {
	worker *debezium
	source source
	name   string
}

func (c connector) url() string { return c.worker.url + "/connectors/" + c.name }

// start returns once the snapshot has begun, so that later changes come from the database's log.
func (c connector) start(ctx context.Context, settings map[string]string) error {
	if err := c.source.execute(ctx, "CREATE TABLE "+c.name+".ticks (n integer);"+c.tick()); err != nil {
		return err
	}
	maps.Copy(settings, c.source.connection(c.name))
	body, err := json.Marshal(settings)
	if err != nil {
		return err
	}
	if err := call(ctx, http.MethodPut, c.url()+"/config", body, new(any)); err != nil {
		return err
	}
	return c.awaitOffset(ctx, 0)
}

func (c connector) remove(ctx context.Context) error {
	return call(ctx, http.MethodDelete, c.url(), nil, nil)
}

func (c connector) tick() string { return "INSERT INTO " + c.name + ".ticks VALUES (1);" }

// awaitDelivery returns once the topics have all changes so far. Connect stores the offset of a record only when all
// earlier records have been acknowledged. The first tick may be at the position itself, and the second is beyond it.
func (c connector) awaitDelivery(ctx context.Context) error {
	position, err := c.source.position(ctx)
	if err != nil {
		return err
	}
	if err := c.source.execute(ctx, c.tick()+c.tick()); err != nil {
		return err
	}
	return c.awaitOffset(ctx, position)
}

// awaitOffset waits for an offset beyond position. It fails early if the task has failed.
func (c connector) awaitOffset(ctx context.Context, position int64) error {
	var failure error
	var polls int
	err := c.worker.await(ctx, func() error {
		var answer struct {
			Offsets [1]struct{ Offset struct{ LSN, Pos int64 } }
		}
		err := call(ctx, http.MethodGet, c.url()+"/offsets", nil, &answer)
		if offset := answer.Offsets[0].Offset; max(offset.LSN, offset.Pos) > position {
			return nil
		}
		polls++
		if polls%pollsPerStatus == 0 {
			failure = c.failure(ctx)
		}
		if failure != nil {
			return nil
		}
		return errors.Join(err, errors.New("the connector has not delivered all changes"))
	})
	return errors.Join(err, failure)
}

// exceptions matches the lines of a Java stack trace that are not frames.
var exceptions = regexp.MustCompile(`(?m)^\S.{0,300}`)

// failure is nil unless the task is known to have failed.
func (c connector) failure(ctx context.Context) error {
	var status struct{ Tasks [1]struct{ Trace string } }
	err := call(ctx, http.MethodGet, c.url()+"/status", nil, &status)
	if trace := status.Tasks[0].Trace; err == nil && trace != "" {
		return fmt.Errorf("the connector has failed: %s", strings.Join(exceptions.FindAllString(trace, -1), "; "))
	}
	return nil
}
