package ratelimit

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// Limits bound the load that one end user or one public function causes at one location. An end user is an application's user, who
// has a token but no database account. A public function can be called without credentials. Zero means no limit.
type Limits struct {
	RequestsPerSecond    int `json:"requestsPerSecond,omitempty"`
	QueryMillisPerSecond int `json:"queryMillisPerSecond,omitempty"`
	Streams              int `json:"streams,omitempty"` // concurrent long-lived uses, such as feeds; for a function, calls in flight
}

// Max is the highest value of each limit.
const Max = 1_000_000

// The indexes of Names, units and Limits.values.
const (
	requestsLimit = iota
	timeLimit
	streamsLimit
)

// Names are the limits as JSON, errors and metrics name them.
var Names = [...]string{"requestsPerSecond", "queryMillisPerSecond", "streams"}

var units = [...]string{"requests", "milliseconds", "streams"}

func (l Limits) values() [len(Names)]int {
	return [...]int{l.RequestsPerSecond, l.QueryMillisPerSecond, l.Streams}
}

// Check refuses a limit that is out of range.
func (l Limits) Check() error {
	for i, n := range l.values() {
		if n < 0 || n > Max {
			return errcode.Fail(errcode.BadParameter, "%s is %d: want 1 to %d, or 0 for no limit", Names[i], n, Max)
		}
	}
	return nil
}

// Members returns all limits as members of a JSON object.
func (l Limits) Members() (members []value.Member) {
	for i, n := range l.values() {
		members = append(members, value.Member{Name: Names[i], Value: value.Int(int64(n))})
	}
	return members
}

// All end users of a fabric ("subjects" in errors) have the same limits, stored as one document in the system collection
// reserved.EndUsers. That collection also holds the trusted token issuers, so limitsKey is a key that no issuer can have.
const (
	limitsKey     = ":limits"
	formatVersion = 1
)

// Read returns the stored limits for a fabric's end users.
func Read(ctx context.Context, f *fabric.Fabric) (Limits, error) {
	if _, exists := f.Collection(reserved.EndUsers); !exists {
		return Limits{}, nil
	}
	doc, found, err := f.Get(ctx, reserved.EndUsers, limitsKey)
	if err != nil || !found {
		return Limits{}, err
	}
	var stored struct {
		Limits
		Version int `json:"version"`
	}
	if err = json.Unmarshal(doc.Text, &stored); stored.Version != formatVersion {
		return Limits{}, errcode.Fail(errcode.UpgradeNeeded, "the limits of subjects are stored in format %d: upgrade this location", stored.Version)
	}
	return stored.Limits, err
}

// Put stores the limits for a fabric's end users. They apply on this machine at once.
func (l *Limiter) Put(ctx context.Context, f *fabric.Fabric, limits Limits) error {
	if err := limits.Check(); err != nil {
		return err
	}
	if old, err := Read(ctx, f); err != nil || old == limits {
		return err
	}
	if err := reserved.Ensure(ctx, f, reserved.EndUsers); err != nil {
		return err
	}
	defer l.settings.Store(nil)
	doc := value.Object(limits.Members()...).With("version", value.Int(formatVersion))
	_, err := changeset.Write(ctx, f, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, reserved.EndUsers, limitsKey, doc)}})
	return err
}

// settingsTTL is how long a change that another machine or location has made can go unnoticed.
const settingsTTL = time.Second

// settings caches the limits of fabrics. It is replaced as a whole, which also forgets dropped fabrics.
type settings struct {
	expiresAt    time.Duration
	byCollection sync.Map // cachedLimits by *fabric.Collection, which does not keep its fabric in memory
}

type cachedLimits struct {
	Limits
	switchedAt int64
}

// ReadCached is like Read, but caches the result for settingsTTL, or until the next deploy. The request path uses it.
func (l *Limiter) ReadCached(ctx context.Context, f *fabric.Fabric) (Limits, error) {
	collection, exists := f.Collection(reserved.EndUsers)
	if !exists {
		return Limits{}, nil
	}
	s := l.settings.Load()
	if now := l.now(); s == nil || now >= s.expiresAt {
		s = &settings{expiresAt: now + settingsTTL}
		l.settings.Store(s)
	}
	switchedAt := changeset.SwitchedAt(f)
	if cached, ok := s.byCollection.Load(collection); ok && cached.(cachedLimits).switchedAt == switchedAt {
		return cached.(cachedLimits).Limits, nil
	}
	limits, err := Read(ctx, f)
	if err == nil {
		s.byCollection.Store(collection, cachedLimits{limits, switchedAt})
	}
	return limits, err
}
