package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"time"
)

// Places in a feed besides the token of a message.
const (
	FromStart = "start"
	FromNow   = "now"
)

// FeedConfig chooses what a feed tells.
type FeedConfig struct {
	// Collection limits the feed to one collection; empty means all.
	Collection string
	// Since is FromStart, FromNow or the token of a message; empty means
	// FromNow.
	Since string
	// Consistency "stable" tells all changes in one order, the same at every
	// location, each once no earlier one can come and every location has it.
	// Empty means the order of the location, or what the client asks for.
	Consistency string
	// Waiting is called by Next with the names of the locations for which such
	// a feed waits, every few seconds while it does. It may be nil.
	Waiting func(locations []string)
	// Silence is after how long without a sign of life the connection is
	// given up and made anew; zero means 45 s. The server sends a sign of
	// life more often than that.
	Silence time.Duration
	// AcrossRegions adds the sharded and placed collections to a feed of all.
	AcrossRegions bool
	// ReportCaughtUp asks for Message.CaughtUp, once for each connection.
	ReportCaughtUp bool
}

// Message tells one transaction.
type Message struct {
	// Token is the place right after this message.
	Token       string       `json:"-"`
	Transaction Text         `json:"transaction"`
	Changes     []FeedChange `json:"changes"`
	// CaughtUp says that the feed has now delivered all changes from before it connected. The message may have none.
	CaughtUp bool `json:"caughtUp,omitempty"`
}

// FeedChange is one change of a transaction. Type is write, remove, expire
// or drop; or points, with how many came to a time series and of what times in
// Unix milliseconds. At the level stable it may also be truncate, and is never
// expire.
type FeedChange struct {
	Type       string          `json:"type"`
	Collection string          `json:"collection"`
	Key        string          `json:"key"`
	Rev        string          `json:"rev"`
	Origin     Text            `json:"origin"`
	Document   json.RawMessage `json:"document,omitempty"`
	Count      int             `json:"count,omitempty"`
	From       int64           `json:"from,omitempty"`
	To         int64           `json:"to,omitempty"`
	// Operations are what the transaction did to the document, only at the
	// level stable.
	Operations []FeedOperation `json:"operations,omitempty"`
}

// FeedOperation is one part of a write: insert, assign, unset, delta, add,
// drop, max, min, multi, raise or seal. No path is the whole document.
type FeedOperation struct {
	Type  string          `json:"type"`
	Path  []string        `json:"path"`
	Value json.RawMessage `json:"value,omitempty"`
}

// Feed is a change feed that connects again by itself. It belongs to one
// goroutine; Close must be called.
type Feed struct {
	events
	cfg   FeedConfig
	token string // place after the last message handed out, or where the feed began
}

// Changes opens a feed; the connection is made by the first Next.
func (c *Client) Changes(cfg FeedConfig) *Feed {
	if cfg.Since == "" {
		cfg.Since = FromNow
	}
	if cfg.Consistency != "" {
		other := *c
		other.cfg.Consistency = cfg.Consistency
		c = &other
	}
	return &Feed{events: events{client: c, silence: cfg.Silence}, cfg: cfg, token: cfg.Since}
}

// Token is the place after the last message that Next returned; before the
// first, once the feed is open, the place at which it began.
func (f *Feed) Token() string { return f.token }

// Close ends the connection.
func (f *Feed) Close() error {
	f.disconnect()
	return nil
}

// Open connects and returns when the feed has begun, so that whatever is
// written after that will be told, and Token is a place. It is for those who
// read the documents next; Next opens by itself.
func (f *Feed) Open(ctx context.Context) error {
	return f.retry(ctx, func() error {
		if f.body != nil {
			return nil
		}
		return f.connect(ctx)
	})
}

// Next waits for the next message. Broken connections are made anew from the
// last token for as long as ctx lasts, also after a 503. An *Error that Next
// returns is final: with status 410 the token is older than what the server
// keeps, and the reader must reload the documents and open a new feed.
func (f *Feed) Next(ctx context.Context) (Message, error) {
	var message Message
	err := f.retry(ctx, func() (err error) {
		message, err = f.next(ctx)
		return err
	})
	return message, err
}

func (f *Feed) next(ctx context.Context) (Message, error) {
	if f.body == nil {
		if err := f.connect(ctx); err != nil {
			return Message{}, err
		}
	}
	for {
		event, err := f.read(ctx)
		if err != nil {
			return Message{}, err
		}
		if len(event.waiting) > 0 && f.cfg.Waiting != nil {
			f.cfg.Waiting(event.waiting)
		}
		if event.id != "" && len(event.data) == 0 {
			f.token = event.id // a place without a message
			continue
		}
		if len(event.data) == 0 {
			continue
		}
		var message Message
		if event.name == "error" {
			return Message{}, errorOfEvent(event.data)
		}
		if err := json.Unmarshal(event.data, &message); err != nil {
			return Message{}, &brokenMessageError{err}
		}
		if event.id != "" {
			f.token = event.id
		}
		message.Token = f.token
		return message, nil
	}
}

func (f *Feed) connect(ctx context.Context) error {
	q := url.Values{"since": {f.token}}
	if f.cfg.Collection != "" {
		q.Set("collection", f.cfg.Collection)
	}
	if f.cfg.AcrossRegions {
		q.Set("acrossRegions", "true")
	}
	if f.cfg.ReportCaughtUp {
		q.Set("reportCaughtUp", "true")
	}
	header, err := f.open(ctx, &call{method: http.MethodGet, path: "/changes", query: q, repeat: repeatUnsent})
	if began := header.Get("Selvedge-Feed-Token"); began != "" {
		f.token = began
	}
	return err
}
