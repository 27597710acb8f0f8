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
)

// DefaultShards is enough for the largest location.
const DefaultShards = 16

const (
	checkpointMember = "unfinishedCopy" // the server reads it too, and refuses erasures in the shards of the source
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

// Result describes the target. Only a finished copy has a hash.
type Result struct {
	Source   string `json:"source"`
	Target   string `json:"target"`
	Rows     int64  `json:"rows"`
	Finished bool   `json:"finished"`
	Hash     string `json:"hash,omitempty"`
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
	Gap      bool     `json:"gap,omitempty"` // changes before Token are missing
}

type copier struct {
	Options
	client     *client.Client
	source     client.Collection
	placement  client.Placement  // of the target
	definition client.Definition // what the target has in the end
	state      checkpoint
	savedAt    time.Time
	largestRow int // in bytes, of those seen so far
}

var errSuperseded = errors.New("another command has taken over or finished this copy, or has replaced the metadata of the new collection")

// Copy starts or resumes a copy, and returns when it has caught up or finished. The client must keep a session.
func Copy(ctx context.Context, from *client.Client, o Options) (Result, error) {
	c := &copier{Options: o, client: from.With(client.Levels{Consistency: "session"})} // a collection's own level would slow each read
	c.state.Run = rand.Text()
	for _, step := range []func(context.Context) error{c.checkCaller, c.readSource, c.checkEdges, c.checkRoles, c.openTarget, c.checkLevels, c.export} {
		if err := step(ctx); err != nil {
			return Result{}, err
		}
	}
	if err := c.catchUp(ctx, quietPeriod, false); err != nil {
		return Result{}, err
	}
	if o.Finish {
		return c.finish(ctx)
	}
	rows, err := c.client.Count(ctx, o.Target)
	return Result{Source: o.Source, Target: o.Target, Rows: rows}, err
}

// checkpointOf returns the zero value if the metadata has none.
func checkpointOf(metadata json.RawMessage) checkpoint {
	var members map[string]checkpoint
	_ = json.Unmarshal(metadata, &members) // an application's metadata can have any form
	return members[checkpointMember]
}

// checkOwner stops a command that would write old rows over those of a later command, or of the application.
func (c *copier) checkOwner(ctx context.Context) error {
	metadata, err := c.client.Metadata(ctx, c.Target)
	if err == nil && checkpointOf(metadata).Run != c.state.Run {
		return errSuperseded
	}
	return err
}

func (c *copier) save(ctx context.Context) error {
	if !c.savedAt.IsZero() { // the first checkpoint takes the copy over
		if err := c.checkOwner(ctx); err != nil {
			return err
		}
	}
	c.savedAt = time.Now()
	text, _ := json.Marshal(map[string]checkpoint{checkpointMember: c.state}) // strings and numbers always encode
	return c.client.SetMetadata(ctx, c.Target, text)
}

func (c *copier) saveIfDue(ctx context.Context) error {
	if time.Since(c.savedAt) < checkpointEvery {
		return nil
	}
	return c.save(ctx)
}

func (c *copier) report(format string, args ...any) { fmt.Fprintf(c.Progress, format+"\n", args...) }
