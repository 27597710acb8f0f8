package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
)

// AuditCollection holds the audit log. The name is valid only as the FeedConfig.Collection
// of Changes, on a client of the fabric _system.
const AuditCollection = "_audit"

// AuditEntry records an action or a refusal. Times are ISO 8601, in UTC.
type AuditEntry struct {
	Key        string `json:"_key"`
	Time       string `json:"time"`
	Location   string `json:"location"`
	Operation  string `json:"operation,omitempty"` // its id in the OpenAPI document
	Outcome    string `json:"outcome"`             // done, refused or failed
	Status     int    `json:"status"`              // the HTTP status
	Tenant     string `json:"tenant,omitempty"`
	User       string `json:"user,omitempty"`
	APIKey     string `json:"key,omitempty"`
	Ticket     bool   `json:"ticket,omitempty"`  // the caller used a token with limited rights; see Ticket
	Subject    string `json:"subject,omitempty"` // the end user or device, if its token or certificate names one
	Of         string `json:"of,omitempty"`      // the tenant that was affected, if it differs from Tenant
	Fabric     string `json:"fabric,omitempty"`
	Collection string `json:"collection,omitempty"`
	Name       string `json:"name,omitempty"`
	Address    string `json:"address,omitempty"`
	Count      int64  `json:"count,omitempty"` // how often it happened, if it was repeated within a minute
	Last       string `json:"last,omitempty"`  // the time of the last repetition
}

// AuditQuery selects audit entries. Since and Until accept ISO 8601 times, Unix
// milliseconds, durations before now such as 24h, and keys of entries. Until is exclusive.
// Empty fields match everything.
type AuditQuery struct {
	Since, Until    string
	User, Operation string
	Limit           int // 100 when it is 0
}

// Audit returns the newest matching entries, oldest first. It needs the admin right to _system.
func (c *Client) Audit(ctx context.Context, filter AuditQuery) ([]AuditEntry, error) {
	q := url.Values{}
	for name, text := range map[string]string{"since": filter.Since, "until": filter.Until, "user": filter.User, "operation": filter.Operation} {
		if text != "" {
			q.Set(name, text)
		}
	}
	if filter.Limit > 0 {
		q.Set("limit", strconv.Itoa(filter.Limit))
	}
	var answer struct {
		Result []AuditEntry `json:"result"`
	}
	err := c.do(ctx, &call{method: http.MethodGet, path: "/audit", query: q, repeat: repeatSafe}, &answer)
	return answer.Result, err
}
