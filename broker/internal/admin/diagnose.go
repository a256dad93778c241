package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// collectTime is how long a busy broker may take to write its profiles of the heap and the goroutines.
const collectTime = 15 * time.Second

// Diagnose implements api.Diagnosis.
func (ad *Admin) Diagnose(ctx context.Context, req api.DiagnoseRequest) ([]api.DiagnosticFile, error) {
	if req.Profile < 0 || req.Profile > api.MaxProfile {
		return nil, api.Errorf(api.CodeInvalidRequest, "the profile duration is %v: the maximum is %v", req.Profile,
			api.MaxProfile)
	}
	if req.Broker == ad.route.ID {
		return ad.onDiagnose(ctx, req)
	}
	if ad.node.Latest().Brokers[req.Broker] == nil {
		return nil, api.Errorf(api.CodeUnknownBroker, "there is no broker %d", req.Broker)
	}
	ctx, cancel := context.WithTimeout(ctx, ad.route.CallTimeout+collectTime+req.Profile)
	defer cancel()
	return methodDiagnose.Call(ctx, ad.route.Peers, metadata.ServerAddress(req.Broker), req)
}

// onDiagnose leaves out what cannot be had, and says why.
func (ad *Admin) onDiagnose(ctx context.Context, req api.DiagnoseRequest) ([]api.DiagnosticFile, error) {
	var files []api.DiagnosticFile
	for _, f := range []struct {
		name  string
		write func(io.Writer) error
	}{
		{"version.json", ad.writeVersion},
		{"settings.json", func(w io.Writer) error {
			if err := ad.cfg.Gate.Admit(ctx); err != nil { // dynamic settings are metadata
				return err
			}
			settings, err := ad.BrokerSettings(ctx, ad.route.ID)
			if err != nil {
				return err
			}
			return writeIndented(w, settings)
		}},
		{"metrics.txt", ad.cfg.Metrics.WriteText},
		{"log.txt", func(w io.Writer) error {
			if ad.cfg.RecentLog == nil {
				return nil
			}
			_, err := w.Write(ad.cfg.RecentLog())
			return err
		}},
		{"goroutines.txt", func(w io.Writer) error { return pprof.Lookup("goroutine").WriteTo(w, 1) }},
		{"heap.pprof", func(w io.Writer) error { return pprof.Lookup("heap").WriteTo(w, 0) }},
		{"cpu.pprof", func(w io.Writer) error { return profile(ctx, w, req.Profile) }},
	} {
		var content bytes.Buffer
		if err := f.write(&content); err != nil {
			f.name += ".missing"
			content.Reset()
			content.WriteString(err.Error())
		}
		if content.Len() > 0 {
			files = append(files, api.DiagnosticFile{Name: f.name, Content: content.Bytes()})
		}
	}
	return files, ctx.Err()
}

func (ad *Admin) writeVersion(w io.Writer) error {
	build, _ := debug.ReadBuildInfo()
	return writeIndented(w, struct {
		Version, Go, System string
		Processors          int
		Build               *debug.BuildInfo
	}{ad.cfg.Version, runtime.Version(), runtime.GOOS + "/" + runtime.GOARCH, runtime.GOMAXPROCS(0), build})
}

func writeIndented(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// profile records the use of the processor. There can be one profile at a time in a process.
func profile(ctx context.Context, w io.Writer, d time.Duration) error {
	if d == 0 {
		return nil
	}
	if err := pprof.StartCPUProfile(w); err != nil {
		return err
	}
	defer pprof.StopCPUProfile()
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return nil
}
