package devtest

import (
	"context"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
)

const (
	controlPrefix   = "/_dev/test/"
	maxControlBytes = 4 << 10
)

// controlRequest has the parameters of all controls.
type controlRequest struct {
	From string `json:"from"`
	To   string `json:"to"`
	// An advance has one of these, in milliseconds.
	By    *int64 `json:"by"`
	Until *int64 `json:"until"`
}

type controlReply struct {
	Now   int64  `json:"now,omitempty"`
	Error string `json:"error,omitempty"`
}

// serveControls implements node.DevTest.Controls.
func (p *planet) serveControls(w http.ResponseWriter, r *http.Request) bool {
	name, found := strings.CutPrefix(r.URL.Path, controlPrefix)
	if !p.serving.Load() {
		return false
	}
	if !found || r.Method != http.MethodPost {
		if r.Method != http.MethodGet && p.hasCut() { // feeds and sockets wait for other reasons
			go p.skipGrace(r.Context())
		}
		return false
	}
	status, err := http.StatusUnauthorized, errors.New("the controls of a test need root's API key")
	if subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte("apikey "+p.dev.APIKey())) == 1 {
		var q controlRequest
		if status, err = http.StatusBadRequest, json.NewDecoder(http.MaxBytesReader(w, r.Body, maxControlBytes)).Decode(&q); err == nil {
			err = p.runControl(p.ctx, name, &q)
		}
	}
	w.Header().Set("Content-Type", "application/json")
	reply := controlReply{Now: p.clock.WallMs()}
	if err != nil {
		reply = controlReply{Error: err.Error()}
		w.WriteHeader(status)
	}
	_ = json.NewEncoder(w).Encode(reply) // the caller may be gone
	return true
}

func (p *planet) runControl(ctx context.Context, name string, q *controlRequest) error {
	if name == "now" {
		return nil
	}
	if !p.control.TryLock() {
		return errors.New("another control of this test is running: await it first, and call none in the handler of a request")
	}
	defer p.control.Unlock()
	switch now := p.clock.WallMs(); {
	case name == "settle":
		return p.settle(ctx)
	case name == "cut":
		return p.cut(ctx, q.From, q.To)
	case name == "heal":
		return p.heal(ctx, q.From, q.To)
	case name == "advance" && q.By != nil:
		return p.advance(ctx, now+*q.By, now)
	case name == "advance" && q.Until != nil:
		return p.advance(ctx, *q.Until, now)
	}
	return fmt.Errorf("unknown control %q, or it lacks a parameter", name)
}
