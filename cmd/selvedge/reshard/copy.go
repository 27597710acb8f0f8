package reshard

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
)

// DefaultShards is enough for the largest location.
const DefaultShards = 16

const (
	checkpointMember = "unfinishedCopy" // the server reads it too: see api/collectioncopy.go
	// checkpointEvery is long because a checkpoint is a change of the schema in every shard.
	checkpointEvery = 5 * time.Second
)

// Options describes a copy.
type Options struct {
	Source, Target string
	ShardBy        string // empty: as in the target, or else the source
	Shards         int    // zero: as in the target, or else DefaultShards
	Finish         bool
	Repair         bool // undo what others have written to the target
	AllowUserKeys  bool // accept that the target lacks the source's allowUserKeys: false
	Progress       io.Writer
}

// Result describes the target.
type Result struct {
	Source   string `json:"source"`
	Target   string `json:"target"`
	Rows     int64  `json:"rows"`
	Finished bool   `json:"finished"`
}

// checkpoint has no keys, because readers who see only a part of the target can read it, and no erasure reaches it.
type checkpoint struct {
	SourceID string `json:"sourceId"`
	Run      string `json:"run"`   // identifies the command that started last
	Token    string `json:"token"` // the changes after it have yet to be copied
	// Offset and Marks locate the end of an interrupted export: its number of rows, and the hashes of some of its last keys.
	Offset   int64    `json:"offset,omitempty"`
	Marks    []string `json:"marks,omitempty"`
	Exported bool     `json:"exported,omitempty"`
	Gap      bool     `json:"gap,omitempty"`     // changes before Token are missing
	Inherit  bool     `json:"inherit,omitempty"` // asks the server to give the target the erasures of the source
}

type copier struct {
	Options
	client     *client.Client
	writer     *client.Client // fenced by the run
	source     client.Collection
	placement  client.Placement  // of the target
	definition client.Definition // what the target has in the end
	state      checkpoint
	owns       bool // it has taken the copy over, and not finished it
	savedAt    time.Time
	reportedAt time.Time
	largestRow int // in bytes, of those seen so far

	postponesFiles bool               // see withFilesLast
	postponed      []string           // keys of rows with files
	fileProgress   *progress.Progress // nil unless those are being copied

	verifiedToken string          // the changes of the target after it have yet to be compared
	suspects      map[string]bool // keys whose rows have differed, and were not copied since
}

var errSuperseded = errors.New("another command has taken over or finished this copy, or has replaced the metadata of the new collection")

// Copy starts or resumes a copy, and returns when it has caught up or finished. The client must keep a session.
func Copy(ctx context.Context, from *client.Client, o Options) (Result, error) {
	c := &copier{Options: o, client: from.With(client.Levels{Consistency: "session"})} // a collection's own level would slow each read
	c.state.Run = rand.Text()
	c.writer = c.client.ForCopy(o.Target, c.state.Run)
	result, err := c.run(ctx)
	if err != nil && c.owns && errors.Is(c.checkOwner(ctx), errSuperseded) { // the error may blame a row instead
		err = errSuperseded
	}
	return result, err
}

func (c *copier) run(ctx context.Context) (Result, error) {
	for _, step := range []func(context.Context) error{c.checkCaller, c.readSource, c.checkEdges, c.checkRoles, c.openTarget, c.checkLevels, c.export, c.catchUp, c.save} {
		if err := step(ctx); err != nil {
			return Result{}, err
		}
	}
	if c.Finish {
		return c.finish(ctx)
	}
	rows, err := c.client.Count(ctx, c.Target)
	return Result{Source: c.Source, Target: c.Target, Rows: rows}, err
}

// checkpointOf returns the zero value if the metadata has none.
func checkpointOf(metadata json.RawMessage) checkpoint {
	var members map[string]checkpoint
	_ = json.Unmarshal(metadata, &members) // an application's metadata can have any form
	return members[checkpointMember]
}

func (c *copier) checkOwner(ctx context.Context) error { return c.checkRun(ctx, c.client, c.state.Run) }

func (c *copier) checkRun(ctx context.Context, scope *client.Client, run string) error {
	metadata, err := scope.Metadata(ctx, c.Target)
	if err == nil && checkpointOf(metadata).Run != run {
		return errSuperseded
	}
	return err
}

func (s checkpoint) metadata() json.RawMessage {
	text, _ := json.Marshal(map[string]checkpoint{checkpointMember: s}) // strings and numbers always encode
	return text
}

func (c *copier) save(ctx context.Context) error {
	c.savedAt = time.Now()
	state := c.state
	state.Gap = state.Gap || len(c.postponed) > 0 // the next command must find these rows
	return c.writer.SetMetadata(ctx, c.Target, state.metadata())
}

func (c *copier) saveIfDue(ctx context.Context) error {
	if time.Since(c.savedAt) < checkpointEvery {
		return nil
	}
	return c.save(ctx)
}

func (c *copier) report(format string, args ...any) { fmt.Fprintf(c.Progress, format+"\n", args...) }
