package client

import (
	"context"
	"errors"
	"net/http"
	"time"
)

// FailoverSummary is the short form of a Failover.
type FailoverSummary struct {
	AfterMs int64 `json:"afterMs"` // the setting; 0 for off
	// State is off, waiting or on. It is unknown for a region of which no member has answered.
	State   string   `json:"state"`
	Reason  string   `json:"reason"`  // why State is not that of the setting
	Absent  []string `json:"absent"`  // the locations that are away or evicted
	Blocked string   `json:"blocked"` // why no location can be evicted now, and what to do
}

// Failover describes the failover of a fabric or region as one of its members sees it.
type Failover struct {
	Region string `json:"region"` // empty for the fabric itself
	FailoverSummary
	SeenFrom string           `json:"seenFrom"`
	Anchor   string           `json:"anchor"`
	Voters   []string         `json:"voters"` // empty while the anchor does not fail over
	Members  []FailoverMember `json:"members"`
}

// FailoverMember is one location of a Failover.
type FailoverMember struct {
	Name     string   `json:"name"`
	State    string   `json:"state"` // up, away, evicting or evicted
	Deputies []string `json:"deputies"`
	SilentMs int64    `json:"silentMs,omitempty"` // while it is away
	// RejoinAt is set while a location that has failed repeatedly may not join again.
	RejoinAt time.Time `json:"rejoinAt,omitzero"`
}

// Failover describes the client's fabric, and then its regions and shards.
func (c *Client) Failover(ctx context.Context) ([]Failover, error) {
	var answer struct {
		Result []Failover `json:"result"`
	}
	err := c.do(ctx, &call{method: http.MethodGet, path: "/database/failover", repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// SetFailover has the client's fabric evict a location that is silent for a duration from 30 seconds to an hour. Zero switches that off.
// It returns before the setting is in force; Failover shows when it is.
func (c *Client) SetFailover(ctx context.Context, after time.Duration) (warnings []string, err error) {
	if after != 0 && after.Milliseconds() == 0 { // such as 60, meant as seconds, which must not switch it off
		return nil, errors.New("failover after " + after.String() + ": want from 30s to 1h, or 0 for off")
	}
	var answer struct {
		Warnings []string `json:"warnings"`
	}
	err = c.do(ctx, &call{method: http.MethodPut, path: "/database/failover", body: map[string]any{"afterMs": after.Milliseconds()}, repeat: repeatSafe}, &answer)
	return answer.Warnings, err
}

// Voter is one of the locations with which the anchors of fabrics fail over.
type Voter struct {
	Name  string `json:"name"`
	State string `json:"state"` // up, away or evicted
}

// Voters lists the voters of the planet as the client's location hears them.
func (c *Client) Voters(ctx context.Context) ([]Voter, error) {
	var answer struct {
		Result []Voter `json:"result"`
	}
	err := c.do(ctx, &call{method: http.MethodGet, path: "/mesh/voters", repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// SetVoters names three or five voters, or none. Failover shows when a fabric uses them.
func (c *Client) SetVoters(ctx context.Context, locations ...string) error {
	return c.do(ctx, &call{method: http.MethodPut, path: "/mesh/voters", body: map[string]any{"locations": append([]string{}, locations...)}, repeat: repeatSafe}, nil)
}
