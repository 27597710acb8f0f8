// Package migration runs the data migrations of an application, and inserts its seed data.
//
// # Guarantees
//
//   - The writes of a batch commit together with its checkpoint and with a check of the lock (package applylock). Each batch
//     therefore takes effect once across all locations, and a failed one not at all.
//   - A migration begins only when every location has this location's definitions, and this location has all their earlier writes.
//     One that treats each row by itself needs only the reachable locations; see gaps.go.
//   - Each seed key is inserted at most once in the life of its collection.
//   - A migration that works row by row handles a row that the old version inserts exactly once; see catchup.go.
package migration

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/parse"
)

// C8QL is the language of a migration that is a query. The others are js and ts.
const C8QL = "c8ql"

// Migration is one step in the history of an application's data.
type Migration struct {
	Name, Language, Code string
	RunIn                string `json:",omitempty"` // Once, InRegions, or empty to leave it to the edition
	Writes               string `json:",omitempty"` // Pause, or empty if the old version goes on writing
	SourceMap            string
}

// The values of Migration.RunIn. The digest omits it, so that a migration which has run in one fabric can get it for the next.
const (
	Once      = "once"    // it sees all rows, and writes one scope
	InRegions = "regions" // a loop over a placed collection runs in each region and shard, and sees the rows there
)

// Pause is the value of Migration.Writes; see inplace.go. The digest omits it too.
const Pause = "pause"

// Problem is a reason to refuse a definition.
type Problem struct {
	Path    []string // from the root of the definition
	Message string
}

// digest identifies the text of a migration, regardless of its line endings. For a bundle that is the digest of its entry
// file, if the bundler has noted one: an update of an imported package is not an edit of the migration.
func (m *Migration) digest() string {
	var bundle struct {
		Entry string `json:"x_selvedge_entry"`
	}
	if json.Unmarshal([]byte(m.SourceMap), &bundle) == nil && len(bundle.Entry) == 2*sha256.Size {
		return bundle.Entry
	}
	sum := sha256.Sum256([]byte(strings.TrimSpace(strings.ReplaceAll(m.Code, "\r\n", "\n"))))
	return hex.EncodeToString(sum[:])
}

var namePattern = regexp.MustCompile(`^[\w.-]{1,100}$`)

// Pending returns the unfinished migrations in list, which may omit finished ones. It validates JavaScript and TypeScript
// migrations with load. A transient error of load is returned as err, and any other as a Problem.
func Pending(list []Migration, started []applylock.Checkpoint, load func(*Migration) error) (pending []Migration, problems []Problem, err error) {
	positions := map[string]int{}
	for i, m := range slices.Backward(list) {
		positions[m.Name] = i
	}
	checkpoints, removed, lastStarted := map[string]applylock.Checkpoint{}, map[string]string{}, -1
	for _, c := range started {
		checkpoints[c.Name] = c
		if i, listed := positions[c.Name]; listed {
			lastStarted = max(lastStarted, i)
		} else if removed[c.Digest] = c.Name; !c.Done {
			problems = append(problems, Problem{[]string{"migrations"}, fmt.Sprintf("the migration %s is missing, but has run in part: "+
				"restore it, or end it with a C8QL migration of that name that is only RETURN null", c.Name)})
		}
	}
	for i, m := range list {
		var problem error
		switch c, digest := checkpoints[m.Name], m.digest(); {
		case !namePattern.MatchString(m.Name):
			problem = errors.New("a name has 1 to 100 letters, digits, dots, hyphens and underscores")
		case positions[m.Name] != i:
			problem = errors.New("another migration has the same name")
		case c.Done && c.Digest != digest && !m.DoesNothing():
			problem = errors.New("it was edited after it had run: undo the edit, and put the change into a new migration")
		case c.Done:
		case c.Batches == 0 && removed[digest] != "":
			problem = fmt.Errorf("it has run already as %s: restore that name, or add a comment to the code to run it again", removed[digest])
		case i < lastStarted:
			problem = fmt.Errorf("it comes before %s, which has run already: give it a later number", list[lastStarted].Name)
		default:
			pending, problem = append(pending, m), m.checkCode(load)
		}
		if e := (*errcode.Error)(nil); errors.As(problem, &e) {
			if isTransient(e) {
				return nil, nil, e
			}
			problem = errors.New(e.Message)
		}
		if problem != nil {
			problems = append(problems, Problem{[]string{"migrations", strconv.Itoa(i)}, fmt.Sprintf("migration %s: %v", m.Name, problem)})
		}
	}
	return pending, problems, nil
}

// isTransient reports whether an error is due to the state of the location, and not to the code of a migration.
func isTransient(e *errcode.Error) bool {
	return e.RetryAfter > 0 || e.Code == errcode.ApplicationLocked || e.Status >= 500
}

func (m *Migration) checkCode(load func(*Migration) error) error {
	switch m.Language {
	case "", "js", "ts":
		return load(m)
	case C8QL:
		_, err := isPaged(m.Code)
		return err
	}
	return fmt.Errorf("language is %q: want c8ql, js or ts", m.Language)
}

// isPaged validates a query, and reports whether it runs in batches, using @after and @limit.
func isPaged(text string) (bool, error) {
	q, err := parse.Query(text, parse.Limits{})
	if err != nil {
		return false, err
	}
	checked, err := check.Query(q, check.Env{})
	if err != nil || len(checked.Params) == 0 {
		return false, err
	}
	if !slices.Equal(slices.Sorted(slices.Values(checked.Params)), []string{"after", "limit"}) {
		return false, fmt.Errorf("the query has the parameters @%s: use both @after and @limit, or none", strings.Join(checked.Params, ", @"))
	}
	if _, returns := q.Body.Ops[len(q.Body.Ops)-1].(*ast.Return); !returns {
		return false, errors.New("a query with @after must return its cursor, or it would end after one batch: add RETURN d._key")
	}
	return true, nil
}
