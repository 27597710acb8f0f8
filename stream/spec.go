package stream

import (
	"cmp"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// ScopeGlobal is the Spec.Scope of a subscription that all locations share.
const ScopeGlobal = "global"

// OutsiderMark precedes the name of a location in the names of the local subscriptions that it keeps at a member of a region.
const OutsiderMark = "@@"

// Spec declares a subscription: a named, durable position in a stream, from which consumers receive and acknowledge messages.
// The types are those of Apache Pulsar. A Spec is stored as JSON.
type Spec struct {
	Type       string `json:"type"`                 // exclusive (default), failover, shared or key-shared
	AckTimeout int64  `json:"ackTimeout,omitempty"` // milliseconds; 0 for none
	RetryDelay int64  `json:"retryDelay,omitempty"` // milliseconds before the second delivery; doubles up to a minute
	Attempts   int    `json:"attempts,omitempty"`   // deliveries before a message is dead; 0 for any number
	DeadLetter string `json:"deadLetter,omitempty"` // the stream for dead messages
	Filter     string `json:"filter,omitempty"`     // such as an MQTT topic filter; other messages are acknowledged undelivered
	Scope      string `json:"scope,omitempty"`      // ScopeGlobal, or empty for a subscription of this location alone
	Pipeline   string `json:"pipeline,omitempty"`   // the streaming SQL program that handles the messages; empty for consumers
	Creator    string `json:"creator,omitempty"`    // a hash of the creator's identity; set by the database, and empty in what earlier versions stored
	Private    bool   `json:"private,omitempty"`    // only the creator and administrators of the stream may consume
	// RestrictedTo identifies the only credential that may consume. It is set if the roles of the creator hide messages or fields.
	RestrictedTo string `json:"restrictedTo,omitempty"`
}

var modes = map[string]subscription.Mode{"exclusive": subscription.Exclusive, "failover": subscription.Failover,
	"shared": subscription.Shared, "key-shared": subscription.KeyShared}

// DefaultWindow is how many unacknowledged messages a subscription holds in memory.
const DefaultWindow = 10_000

const (
	maxNameBytes      = 64
	maxAckTimeoutMs   = int64(24 * time.Hour / time.Millisecond)
	defaultRetryDelay = time.Second
	maxRetryDelay     = time.Minute
	storeInterval     = 200 * time.Millisecond
)

// Mode returns the mode that the type of a valid declaration names.
func (s *Spec) Mode() subscription.Mode { return modes[s.Type] }

// Normalize gives each type and scope one spelling.
func (s *Spec) Normalize() {
	if s.Type == "" {
		s.Type = "exclusive"
	}
	if s.Scope == "local" {
		s.Scope = ""
	}
	s.Type = strings.ReplaceAll(strings.ToLower(s.Type), "_", "-")
}

// Validate checks the name of a subscription and its normalized declaration.
func (s *Spec) Validate(name string) error {
	limit := maxNameBytes
	if strings.HasPrefix(name, fabric.PipelineSubscriptionPrefix) {
		limit += 32 // for the id that follows the name of the pipeline
	}
	if own, _, marked := strings.Cut(name, OutsiderMark); marked && len(own) <= limit {
		limit += len(OutsiderMark) + maxNameBytes
	}
	if name == "" || len(name) > limit || strings.ContainsAny(name, "\x00/") {
		return errcode.Fail(errcode.BadName, "a subscription has a name of 1 to %d bytes without slashes", limit).
			WithHelp("Choose a name that follows the rule in the message.")
	}
	switch _, ok := modes[s.Type]; {
	case !ok:
		return errcode.Fail(errcode.BadParameter, "type %s: want exclusive, failover, shared or key-shared", errcode.Quote(s.Type))
	case s.Scope != "" && s.Scope != ScopeGlobal:
		return errcode.Fail(errcode.BadParameter, "scope %s: want local or global", errcode.Quote(s.Scope))
	case s.AckTimeout < 0 || s.AckTimeout > maxAckTimeoutMs || s.RetryDelay < 0 || s.RetryDelay > maxAckTimeoutMs:
		return errcode.Fail(errcode.BadParameter, "ackTimeout and retryDelay are from 0 to %d milliseconds", maxAckTimeoutMs)
	case s.Attempts < 0 || s.Attempts > 1000:
		return errcode.Fail(errcode.BadParameter, "attempts is %d, want 0 to 1000", s.Attempts)
	case s.Attempts == 0 && s.DeadLetter != "":
		return errcode.Fail(errcode.BadParameter, "deadLetter needs attempts: set the number of deliveries before a message is dead-lettered")
	}
	return nil
}

// DeliveryConfig returns the declaration in the form of package delivery. A window of 0 is DefaultWindow.
func (s *Spec) DeliveryConfig(window int) delivery.Config {
	retry := cmp.Or(time.Duration(s.RetryDelay)*time.Millisecond, defaultRetryDelay)
	return delivery.Config{StoreInterval: storeInterval, Config: subscription.Config{Mode: s.Mode(), Timeout: time.Duration(s.AckTimeout) * time.Millisecond,
		Backoff: retry, MaxBackoff: max(maxRetryDelay, retry), Attempts: uint16(s.Attempts), Window: cmp.Or(window, DefaultWindow)}}
}
