package client

import (
	"context"
	"encoding/json"
	"net/http"
)

// Application deploys the definition of a whole fabric: its collections, roles, functions, migrations and files.
type Application struct {
	// Client selects the location and the fabric. It needs admin permission.
	Client *Client
	// Progress is called after each request of an apply, with the changes of that request. It may be nil.
	Progress func(ApplyResult)
}

// ApplyRequest is the desired state of a fabric.
type ApplyRequest struct {
	// Definition has the form that Application.Definition returns.
	Definition json.RawMessage `json:"definition,omitempty"`
	// Secrets are values for declared secrets. A secret that the fabric has already keeps its value.
	Secrets map[string]string `json:"secrets,omitempty"`
	// AllowDestructive permits changes that lose data or drop a constraint, such as a unique key.
	AllowDestructive bool `json:"allowDestructive,omitempty"`
	// Rollback is the number of an earlier deploy to return to. Definition must then be empty.
	Rollback int64 `json:"rollback,omitempty"`
	// Base is DeployHistory.Base. With it, the request is refused if a deploy that began later has succeeded.
	Base string `json:"base,omitempty"`
	// Abbreviated is optional: Definition with hashes in place of its blobs (see HistoryOptions). Apply sends it once the fabric has those.
	Abbreviated json.RawMessage `json:"-"`
}

// ApplicationObject identifies an object of a fabric, such as a collection or a role.
type ApplicationObject struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
}

// ApplicationChange is one difference between a definition and a fabric.
type ApplicationChange struct {
	Action      string   `json:"action"` // create, update, remove or run
	Kind        string   `json:"kind"`
	Name        string   `json:"name"`
	Details     []string `json:"details,omitempty"`
	Destructive string   `json:"destructive,omitempty"` // what would be lost; empty if nothing
}

// ApplicationProblem is a reason for which a definition cannot be applied.
type ApplicationProblem struct {
	Path    []string `json:"path"` // member names and array indexes, from the top of the definition
	Message string   `json:"message"`
	Reason  string   `json:"reason,omitempty"` // as Error.Reason
}

// ApplicationDiff is what an apply would do.
type ApplicationDiff struct {
	Changes   []ApplicationChange  `json:"changes"`
	Problems  []ApplicationProblem `json:"problems,omitempty"`
	Unmanaged []ApplicationObject  `json:"unmanaged,omitempty"` // objects that no apply has declared; they stay
	Adopted   []ApplicationObject  `json:"adopted,omitempty"`   // existing objects that the apply begins to manage
	// UpToDate is the applied version if the fabric already matches and runs on a follower machine of its location, or the request has a Base.
	// The caller can then skip Apply, which would move the fabric to the leading machine and end its connections.
	UpToDate string `json:"upToDate,omitempty"`
	// Rollback is nil unless the request is a rollback.
	Rollback *RollbackReport `json:"rollback,omitempty"`
	// KeptSecrets names the secrets that keep another value than the request has for them.
	KeptSecrets []string `json:"keptSecrets,omitempty"`
	// Warnings describes unsafe settings of the fabric after the apply, whether or not they change.
	Warnings []string `json:"warnings,omitempty"`
}

// ApplyResult is what an apply has done.
type ApplyResult struct {
	Changes  []ApplicationChange `json:"changes"`
	Version  string              `json:"version"`
	Progress *MigrationProgress  `json:"progress,omitempty"` // nil unless a migration is under way
	Deploy   int64               `json:"deploy,omitempty"`   // its number in the history
	Rollback *RollbackReport     `json:"rollback,omitempty"`
	// NotSwitched names the locations that are not known to have the new version yet.
	NotSwitched []string `json:"notSwitched,omitempty"`
}

// MigrationProgress counts the committed work of a running migration.
type MigrationProgress struct {
	Migration string `json:"migration"`
	Batches   int64  `json:"batches"`
	Rows      int64  `json:"rows"`
}

// MigrationStatus describes a migration that has begun.
type MigrationStatus struct {
	Name    string `json:"name"`
	Done    bool   `json:"done"`
	Batches int64  `json:"batches"`
}

// ApplicationStatus describes the last apply, and how the fabric has changed since.
type ApplicationStatus struct {
	Version    string              `json:"version"`
	AppliedAt  int64               `json:"appliedAt"` // Unix milliseconds
	User       string              `json:"user"`
	State      string              `json:"state"` // none, applied, applying or interrupted
	Drift      []ApplicationChange `json:"drift"`
	Unmanaged  []ApplicationObject `json:"unmanaged"`
	Migrations []MigrationStatus   `json:"migrations"`
	// NotSwitched names the locations that are not known to have the last switch. They run an earlier version until they have it.
	NotSwitched []string `json:"notSwitched,omitempty"`
	// Unmigrated lists the late rows that wait for a migration, or that it has skipped or failed on.
	Unmigrated []UnmigratedRows `json:"unmigrated,omitempty"`
}

// UnmigratedRows counts the rows of a collection that an earlier version has written, and that a migration has left for one reason.
type UnmigratedRows struct {
	Migration  string   `json:"migration"`
	Collection string   `json:"collection"`
	Region     string   `json:"region,omitempty"`
	Reason     string   `json:"reason"`
	Rows       int64    `json:"rows"`           // 0 if the region withholds the count
	Keys       []string `json:"keys,omitempty"` // of the first few
}

// fetch sends a call and decodes the "result" field of its reply.
func (a Application) fetch(ctx context.Context, k *call, result any) error {
	return a.Client.do(ctx, k, &struct {
		Result any `json:"result"`
	}{result})
}

// Status returns the deployed version and the drift.
func (a Application) Status(ctx context.Context) (status ApplicationStatus, err error) {
	err = a.fetch(ctx, &call{method: http.MethodGet, path: "/application", repeat: repeatSafe, long: true}, &status)
	return status, err
}

// Definition returns the definition of what the fabric holds. It has the names of secrets, but not their values.
func (a Application) Definition(ctx context.Context) (definition json.RawMessage, err error) {
	err = a.fetch(ctx, &call{method: http.MethodGet, path: "/application/definition", repeat: repeatSafe, long: true}, &definition)
	return definition, err
}

// Tenant returns the tenant of the fabric, which is part of the addresses of its static files and its public functions.
func (a Application) Tenant(ctx context.Context) (string, error) {
	var fabric struct {
		Options struct {
			Tenant string `json:"tenant"`
		} `json:"options"`
	}
	err := a.fetch(ctx, &call{method: http.MethodGet, path: "/database/current", repeat: repeatSafe}, &fabric)
	return fabric.Options.Tenant, err
}

// Diff checks a definition and compares it with the fabric. It changes nothing.
func (a Application) Diff(ctx context.Context, r ApplyRequest) (diff ApplicationDiff, err error) {
	r.AllowDestructive = false // only an apply has this member
	err = a.fetch(ctx, &call{method: http.MethodPost, path: "/application/diff", body: r, repeat: repeatRead, long: true}, &diff)
	return diff, err
}

// Apply makes the fabric match a definition, in as many requests as that takes. After an error the result
// has the changes of the requests that succeeded, and another Apply continues the work.
func (a Application) Apply(ctx context.Context, r ApplyRequest) (ApplyResult, error) {
	total := ApplyResult{Changes: []ApplicationChange{}}
	body := struct {
		ApplyRequest
		Token string `json:"token,omitempty"`
	}{ApplyRequest: r}
	for {
		var step struct {
			ApplyResult
			Done   bool   `json:"done"`
			Token  string `json:"token"`
			Stored bool   `json:"stored"`
		}
		if err := a.fetch(ctx, &call{method: http.MethodPost, path: "/application/apply", body: body, long: true}, &step); err != nil {
			return total, err
		}
		total.Changes, total.Version = append(total.Changes, step.Changes...), step.Version
		total.Deploy, total.Rollback, total.NotSwitched = step.Deploy, step.Rollback, step.NotSwitched
		if a.Progress != nil {
			a.Progress(step.ApplyResult)
		}
		if step.Done {
			return total, nil
		}
		body.Token = step.Token
		if step.Stored && r.Abbreviated != nil {
			body.Definition = r.Abbreviated
		}
	}
}
