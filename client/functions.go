package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// Deployment is a version of a function, which runs at the locations of its fabric.
type Deployment struct {
	Name     string   `json:"name"`
	Version  string   `json:"version"`
	Deployed string   `json:"deployed"`           // ISO 8601, in UTC
	User     string   `json:"user"`               // the user that deployed it
	Roles    []string `json:"roles,omitempty"`    // the roles that it runs with; nil grants all rights in the fabric
	Stream   string   `json:"stream,omitempty"`   // the stream whose messages it handles
	Attempts int      `json:"attempts,omitempty"` // how often it tries a message
	Schedule string   `json:"schedule,omitempty"` // when it runs by itself: `every 10m`, `@daily`, or the five fields of cron; in UTC unless `CRON_TZ=ZONE` comes first
	Hosts    []string `json:"hosts,omitempty"`    // the hosts that it may send requests to
	Secrets  []string `json:"secrets,omitempty"`  // the secrets that it may read
	Public   bool     `json:"public,omitempty"`   // it answers requests without credentials
	Path     string   `json:"path,omitempty"`     // the path of a public function at any location; set only by Client.DeployFunction
	Language string   `json:"language,omitempty"` // ts for TypeScript, wasm for a WebAssembly module in base64, empty for JavaScript

	Strict  bool           `json:"strict,omitempty"`  // unsupported locale options and unhandled rejections fail the call
	Action  bool           `json:"action,omitempty"`  // it may await outgoing HTTP requests and run several transactions
	RunAs   string         `json:"runAs,omitempty"`   // "caller" gives it the rights of its caller
	Tickets []string       `json:"tickets,omitempty"` // the roles for which it may issue a short-lived bearer token (Ticket)
	Limits  FunctionLimits `json:"limits,omitzero"`   // of a public function

	ScheduleIn string `json:"scheduleIn,omitempty"` // "once", or "regions" for a run in each region and shard; empty leaves it to the edition

	// These only apply to a deployment.
	NotStrict   bool `json:"-"` // it is not Strict, although that is the default of the edition
	DropBacklog bool `json:"-"` // another trigger may drop the messages that the function has not handled

	// Only Client.Deployment sets SourceMap, Code, Sources and Versions.
	SourceMap string       `json:"sourceMap,omitempty"` // of bundled Code, in version 3 of that format
	Code      string       `json:"code,omitempty"`
	Sources   []SourceFile `json:"sources,omitempty"` // the files that its author wrote, the entry file first
	Versions  []Deployment `json:"versions,omitempty"`

	Warnings []string `json:"warnings,omitempty"` // effects of a deployment or rollback that its author may not expect
}

// FunctionLog is a line of the log of a function.
type FunctionLog struct {
	Number  uint64 `json:"number"`
	At      string `json:"at"` // ISO 8601, in UTC
	Version string `json:"version"`
	Level   string `json:"level"` // debug, info, warn or error
	Text    string `json:"text"`
	Region  string `json:"region,omitempty"` // in which the call ran, unless the client has selected it
}

func functionPath(name string, rest string) string {
	return "/functions/" + url.PathEscape(name) + rest
}

// Deployments lists the functions of the fabric.
func (c *Client) Deployments(ctx context.Context) ([]Deployment, error) {
	var answer struct {
		Result []Deployment `json:"result"`
	}
	err := c.do(ctx, &call{method: http.MethodGet, path: "/functions", repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// Deployment describes a function, with its code and its versions.
func (c *Client) Deployment(ctx context.Context, name string) (Deployment, error) {
	return c.fetchDeployment(ctx, &call{method: http.MethodGet, path: functionPath(name, ""), repeat: repeatSafe})
}

// DeployFunction stores a version of a function and activates it. It ignores Versions,
// Version, Deployed and User.
func (c *Client) DeployFunction(ctx context.Context, f Deployment) (Deployment, error) {
	body := map[string]any{"code": f.Code}
	if f.Language != "" {
		body["language"] = f.Language
	}
	if f.Roles != nil {
		body["roles"] = f.Roles
	}
	if f.Stream != "" {
		body["stream"] = f.Stream
	}
	if f.Schedule != "" {
		body["schedule"] = f.Schedule
	}
	if len(f.Hosts) > 0 {
		body["hosts"] = f.Hosts
	}
	if f.Public {
		body["public"] = true
	}
	if len(f.Secrets) > 0 {
		body["secrets"] = f.Secrets
	}
	if f.Attempts != 0 {
		body["attempts"] = f.Attempts
	}
	if f.DropBacklog {
		body["dropBacklog"] = true
	}
	if err := f.addOptions(ctx, c, body); err != nil {
		return Deployment{}, err
	}
	return c.fetchDeployment(ctx, &call{method: http.MethodPut, path: functionPath(f.Name, ""), body: body, repeat: repeatSafe})
}

// RollBackFunction activates an earlier version of a function, or the previous one if
// version is empty.
func (c *Client) RollBackFunction(ctx context.Context, name, version string) (Deployment, error) {
	return c.RollBackFunctionWith(ctx, name, version, RollBackOptions{})
}

// RollBackOptions are the options of RollBackFunctionWith.
type RollBackOptions struct {
	DropBacklog bool // see Deployment.DropBacklog
}

// RollBackFunctionWith is RollBackFunction with options.
func (c *Client) RollBackFunctionWith(ctx context.Context, name, version string, o RollBackOptions) (Deployment, error) {
	body := map[string]any{}
	if o.DropBacklog {
		body["dropBacklog"] = true
	}
	if version != "" {
		body["version"] = version
	}
	return c.fetchDeployment(ctx, &call{method: http.MethodPost, path: functionPath(name, "/rollback"), body: body})
}

func (c *Client) fetchDeployment(ctx context.Context, k *call) (Deployment, error) {
	var answer struct {
		Result   Deployment `json:"result"`
		Warnings []string   `json:"warnings"`
	}
	err := c.do(ctx, k, &answer)
	answer.Result.Warnings = answer.Warnings
	return answer.Result, err
}

// DropFunction removes a function with its versions.
func (c *Client) DropFunction(ctx context.Context, name string) error {
	return c.do(ctx, &call{method: http.MethodDelete, path: functionPath(name, "")}, nil)
}

// CallFunction calls a function with an event and decodes its result into result.
func (c *Client) CallFunction(ctx context.Context, name string, event, result any) error {
	return c.do(ctx, &call{method: http.MethodPost, path: functionPath(name, "/call"), body: event}, result)
}

// FunctionLogs returns the last lines, up to limit, that a function has logged at this
// location after a line number. If there are none, it waits up to wait, at most a minute.
func (c *Client) FunctionLogs(ctx context.Context, name string, after uint64, limit int, wait time.Duration) ([]FunctionLog, error) {
	var answer struct {
		Result []FunctionLog `json:"result"`
	}
	q := waitQuery(limit, wait)
	q.Set("after", strconv.FormatUint(after, 10))
	err := c.do(ctx, &call{method: http.MethodGet, path: functionPath(name, "/logs"), query: q, repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// Secret describes a value that only functions can read.
type Secret struct {
	Name    string `json:"name"`
	Changed string `json:"changed"` // ISO 8601, in UTC
	User    string `json:"user"`    // the user that set it
}

func secretPath(name string) string { return "/secrets/" + url.PathEscape(name) }

// Secrets lists the secrets of the fabric.
func (c *Client) Secrets(ctx context.Context) ([]Secret, error) {
	var answer struct {
		Result []Secret `json:"result"`
	}
	err := c.do(ctx, &call{method: http.MethodGet, path: "/secrets", repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// SetSecret creates or replaces a secret. Functions see the value from their next call on.
func (c *Client) SetSecret(ctx context.Context, name, value string) error {
	return c.do(ctx, &call{method: http.MethodPut, path: secretPath(name), body: map[string]any{"value": value}, repeat: repeatSafe}, nil)
}

// DropSecret removes a secret.
func (c *Client) DropSecret(ctx context.Context, name string) error {
	return c.do(ctx, &call{method: http.MethodDelete, path: secretPath(name)}, nil)
}
