package api

import (
	"context"
	"crypto/sha256"
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/streamname"
	"github.com/selvedge-db/selvedge/stream"
)

// StreamKind says whether a request means a local or a global stream. In the reference system these have separate names.
type StreamKind string

// The kinds of streams that a request can mean.
const (
	AnyStream    StreamKind = ""
	LocalStream  StreamKind = "local"
	GlobalStream StreamKind = "global"
)

// SplitStreamKind separates the name of a stream from the prefix that tells its kind.
func SplitStreamKind(topic string) (name string, kind StreamKind) {
	switch name, local, prefixed := streamname.Split(topic); {
	case local:
		return name, LocalStream
	case prefixed:
		return name, GlobalStream
	}
	return topic, AnyStream
}

// Includes reports whether a local, or else a global, stream is of this kind.
func (k StreamKind) Includes(local bool) bool { return k == AnyStream || local == (k == LocalStream) }

// CheckKind fails with CollectionNotFound if the name belongs to a stream of the other kind.
func (s Streams) CheckKind(c *Call, name string, kind StreamKind) error {
	if coll, ok := c.Fabric.FindStream(name); !ok || kind.Includes(coll.Local) || !s.Exists(c, name) {
		return nil
	}
	return OtherKindError(name, kind)
}

// OtherKindError is the error of a request that names a stream with the wrong kind.
func OtherKindError(name string, kind StreamKind) error {
	name = streamname.Bare(name)
	return Fail(CollectionNotFound, "there is no %s stream %s: the stream of that name is not %s", kind, quote(name), kind).
		WithHelp("Correct the prefix `c8locals.` or `c8globals.` and the parameter `global`, or leave them out.")
}

// CheckKindUnlessImplied is CheckKind for a request that uses the stream, and does not administer it.
func (s Streams) CheckKindUnlessImplied(c *Call, name string, kind StreamKind) error {
	mismatch := s.CheckKind(c, name, kind)
	if mismatch == nil {
		return nil
	}
	if implied, err := s.KindIsImplied(c, name); implied || err != nil {
		return err
	}
	return mismatch
}

// KindIsImplied reports whether the server may have chosen another kind for a stream than its clients expect. It chooses that of dead
// letters. The streams of a pipeline are global by default here, and local in the reference system.
func (s Streams) KindIsImplied(c *Call, name string) (bool, error) {
	coll, ok := c.Fabric.FindStream(name)
	if derived := ok && len(stream.Sources(coll)) > 0; derived || !ok || coll.Local {
		return derived, nil
	}
	all, err := pipelinerunner.ListInherited(c.Fabric)
	if name = coll.StoredName(); coll.KeepsPrefix() { // programs mean this stream only by that name
		name = coll.Name
	}
	return slices.ContainsFunc(all, func(d pipelinerunner.Definition) bool {
		return strings.Contains(d.Text, name) && s.service.streamUses.has(d.Text, name)
	}), orNil(err)
}

// TakesEitherPrefix implements derived.Streams. It is false after an error, which gives fewer rights.
func (s Streams) TakesEitherPrefix(f *fabric.Fabric, name string) bool {
	implied, _ := s.KindIsImplied(&Call{Fabric: f}, name)
	return implied
}

// streamUses remembers which programs use which streams without declaring them as global, so that publishing a message compiles none.
type streamUses struct {
	mu    sync.Mutex
	known map[streamUse]bool
}

type streamUse struct {
	program [sha256.Size]byte
	stream  string
}

const maxStreamUses = 4096

func (u *streamUses) has(program, name string) bool {
	key := streamUse{sha256.Sum256([]byte(program)), strings.Clone(name)}
	u.mu.Lock()
	used, ok := u.known[key]
	u.mu.Unlock()
	if ok {
		return used
	}
	plan, err := pipelinerunner.Compile(program)
	used = err == nil && slices.ContainsFunc(plan.Program.Streams, func(s *pipeline.Stream) bool {
		return (s.Input || s.Output) && !s.Table && !s.Global && (s.Target == name || s.Target == streamname.GlobalPrefix+name)
	})
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.known == nil || len(u.known) >= maxStreamUses {
		u.known = map[streamUse]bool{}
	}
	u.known[key] = used
	return used
}

// CheckNoConsumers fails if a subscription of the stream has consumers at this location.
func (s Streams) CheckNoConsumers(ctx context.Context, c *Call, name string) error {
	list, err := s.Subscriptions(ctx, c, name)
	for i := range list {
		if list[i].Consumers > 0 {
			return Fail(SubscriptionInUse, "%s has consumers, and force is false", quote(list[i].Name)).
				WithHelp("Close its consumers first, or set `force` to true.")
		}
	}
	return err
}
