package gcstest

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"sync"
)

const (
	tokenPath   = "/token"
	accessToken = "test-token"
)

// front adds two things that the emulator lacks. It issues an access token and requires it. It also ignores a repeated
// chunk of a resumable upload, as Google does, whereas the emulator would append the chunk again.
type front struct {
	emulator  string
	transport http.Transport

	mu sync.Mutex // held while a chunk is forwarded
	// accepted maps an upload's ID and a chunk's range to the Range header of the emulator's response.
	accepted map[[2]string]string
}

func newFront(emulator string) *front {
	return &front{emulator: emulator, transport: http.Transport{DisableCompression: true},
		accepted: map[[2]string]string{}}
}

func (f *front) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path == tokenPath:
		_, _ = fmt.Fprintf(w, `{"access_token":%q,"token_type":"Bearer","expires_in":3600}`, accessToken)
	case r.Header.Get("Authorization") != "Bearer "+accessToken:
		http.Error(w, "invalid token", http.StatusUnauthorized)
	case r.Method == http.MethodPut:
		f.putChunk(w, r)
	default:
		f.forward(w, r)
	}
}

func (f *front) putChunk(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	chunk := [2]string{r.URL.Query().Get("upload_id"), r.Header.Get("Content-Range")}
	if persisted, ok := f.accepted[chunk]; ok {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Range", persisted)
		w.WriteHeader(http.StatusPermanentRedirect)
		return
	}
	if status := f.forward(w, r); status == http.StatusPermanentRedirect {
		f.accepted[chunk] = w.Header().Get("Range")
	}
}

// forward returns the emulator's status. It waits for that even if the client has gone.
func (f *front) forward(w http.ResponseWriter, r *http.Request) int {
	out := r.Clone(context.WithoutCancel(r.Context()))
	out.RequestURI, out.URL.Scheme, out.URL.Host = "", "http", f.emulator
	resp, err := f.transport.RoundTrip(out)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer resp.Body.Close()
	maps.Copy(w.Header(), resp.Header)
	w.WriteHeader(resp.StatusCode)
	_, _ = io.Copy(w, resp.Body) // the client notices a short body
	return resp.StatusCode
}
