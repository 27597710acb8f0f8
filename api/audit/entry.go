package audit

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// Collection holds the entries, in the fabric _system of each tenant.
const Collection = reserved.Audit

// Entry records one operation or refusal. Empty fields are not stored.
type Entry struct {
	Tenant, User, Key string // the caller; Key names its API key
	Ticket            bool   // the credential was a short-lived scoped token
	Subject           string // the device, if the credential names one
	Operation         string
	Of                string // the tenant that was acted on, if it is not the caller's
	Fabric            string
	Collection        string
	Name              string // the user, key, location or other definition that was acted on
	Status            int    // the HTTP status
	Address           string
	Coalesce          bool // identical entries of one minute become one with a count; always true for refusals
}

func (e *Entry) refused() bool { return e.Status == 401 || e.Status == 403 }

func (e *Entry) outcome() string {
	switch {
	case e.refused():
		return "refused"
	case e.Status >= 400:
		return "failed"
	}
	return "done"
}

// logTenant is the tenant whose log has the entry.
func (e *Entry) logTenant() string {
	if e.Of != "" {
		return e.Of
	}
	return e.Tenant
}

// maxTextBytes limits the texts that callers can choose.
const maxTextBytes = 200

// truncated returns the entry with each text cut to maxTextBytes.
func (e Entry) truncated() Entry {
	for _, text := range []*string{&e.Tenant, &e.User, &e.Key, &e.Subject, &e.Of, &e.Fabric, &e.Collection, &e.Name, &e.Address} {
		if len(*text) > maxTextBytes {
			*text = (*text)[:maxTextBytes]
		}
	}
	return e
}

func formatTime(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z") }

// document returns the stored form of a record, which stands for r.count identical entries between the times r.firstAt and r.lastAt.
func (r *record) document(location string, retention time.Duration) value.Value {
	members := []value.Member{{Name: "time", Value: value.String(formatTime(r.firstAt))}, {Name: "location", Value: value.String(location)}}
	for _, m := range []struct{ name, text string }{{"operation", r.Operation}, {"outcome", r.outcome()}, {"tenant", r.Tenant}, {"user", r.User}, {"key", r.Key},
		{"subject", r.Subject}, {"of", r.Of}, {"fabric", r.Fabric}, {"collection", r.Collection}, {"name", r.Name}, {"address", r.Address}} {
		if m.text != "" {
			members = append(members, value.Member{Name: m.name, Value: value.String(m.text)})
		}
	}
	members = append(members, value.Member{Name: "status", Value: value.Int(int64(r.Status))})
	if r.Ticket {
		members = append(members, value.Member{Name: "ticket", Value: value.Bool(true)})
	}
	if r.count > 1 {
		members = append(members, value.Member{Name: "count", Value: value.Int(r.count)}, value.Member{Name: "last", Value: value.String(formatTime(r.lastAt))})
	}
	return value.Object(append(members, value.Member{Name: "expireAt", Value: value.Int(r.lastAt/1000 + int64(retention/time.Second))})...)
}

// Query selects entries. Empty fields match all.
type Query struct {
	Since, Until    string // a KeyPrefix or the key of an entry; Until is exclusive
	User, Operation string
	Limit           int
}

// KeyPrefix returns the prefix of the keys of entries at a time.
func KeyPrefix(at time.Time) string { return fmt.Sprintf("%013d", max(at.UnixMilli(), 0)) }

// isKey reports whether a text looks like the key of an entry.
func isKey(text string) bool {
	at, rest, _ := strings.Cut(text, "-")
	return len(at) == 13 && strings.Trim(at, "0123456789") == "" && strings.Count(rest, "-") >= 2
}

// ParseBound converts a request parameter to a bound of a Query. name is for the error message, and now is in Unix milliseconds.
func ParseBound(name, text string, now int64) (string, error) {
	if text == "" {
		return "", nil
	}
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil {
		return KeyPrefix(time.UnixMilli(ms)), nil
	}
	if at, err := time.Parse(time.RFC3339, text); err == nil {
		return KeyPrefix(at), nil
	}
	if ago, err := time.ParseDuration(text); err == nil && ago > 0 {
		return KeyPrefix(time.UnixMilli(now).Add(-ago)), nil
	}
	if isKey(text) {
		return text, nil
	}
	return "", errcode.Fail(errcode.BadParameter, "%s=%s: want a time such as 2026-01-31T12:00:00Z, Unix milliseconds, an age such as 24h, or the _key of an entry", name, errcode.Quote(text))
}

// Read returns the newest entries that match, oldest first. It calls stop before each entry and ends if that returns an error.
func Read(v *fabric.View, q Query, stop func() error) ([]value.Value, error) {
	var out []value.Value
	var scanErr error
	err := v.Each(Collection, q.Until, true, func(d fabric.Document) bool {
		if d.Key < q.Since || len(out) == q.Limit {
			return false
		}
		if scanErr = stop(); scanErr != nil {
			return false
		}
		doc, err := value.Parse(append([]byte(nil), d.Text...), value.DefaultLimits)
		if err != nil {
			scanErr = fmt.Errorf("audit: entry %s: %w", d.Key, err)
			return false
		}
		user, _ := doc.Get("user")
		operation, _ := doc.Get("operation")
		if (q.User == "" || user.Str() == q.User) && (q.Operation == "" || operation.Str() == q.Operation) {
			out = append(out, doc.With("_key", value.String(d.Key)))
		}
		return true
	})
	if fabric.CodeOf(err) == fabric.CollectionNotFound {
		return nil, nil
	}
	for i, j := 0, len(out)-1; i < j; i, j = i+1, j-1 {
		out[i], out[j] = out[j], out[i]
	}
	if err == nil {
		err = scanErr
	}
	return out, err
}
