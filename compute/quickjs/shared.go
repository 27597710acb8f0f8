package quickjs

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/tetratelabs/wazero/experimental"

	"github.com/selvedge-db/selvedge/compute/globals"
)

// SharedName is the file name of a Shared script in stack traces.
const SharedName = "<modules>"

// Shared is a script that runs before the modules of several functions, such as their npm packages. The engine loads it once, and starts
// further instances from a copy of that memory. The lines of a function's module are numbered after those of the script.
type Shared struct {
	Key    string                 // identifies the script and its owner; empty if there is none
	Source func() (string, error) // called only if the engine has no snapshot
}

// maxSnapshotBytes bounds all snapshots of shared scripts in an engine.
const maxSnapshotBytes = 128 << 20

// sharedSnapshot is the state of an instance before the function's own code is compiled, and so before it has seen any event or secret.
type sharedSnapshot struct {
	key snapshotKey
	memoryImage
	lines                  int    // of the script
	preludeRun, jobContext uint32 // addresses, as in Instance
	script                 uint32 // the address of the compiled script if each instance has to run it; 0 if it has run
}

// moveOffHeap keeps snapshots from filling the small heap of the sandbox process, whose garbage collector would then run all the time.
func (s *sharedSnapshot) moveOffHeap() {
	size := uint64(len(s.blocks) * blockBytes)
	memory := Allocate(size, size)
	rest := memory.Reallocate(size)
	if rest == nil {
		return
	}
	for address, block := range s.blocks {
		copy(rest, block)
		s.blocks[address], rest = rest[:blockBytes], rest[blockBytes:]
	}
	runtime.AddCleanup(s, experimental.LinearMemory.Free, memory)
}

// snapshotKey has everything on which the memory depends.
type snapshotKey struct {
	script          string
	options         Options
	limits          Limits
	comparesLocales bool
}

// snapshotCache keeps the most recently used snapshots.
type snapshotCache struct {
	mu    sync.Mutex
	list  []*sharedSnapshot // most recently used last
	bytes int
}

func (c *snapshotCache) index(key snapshotKey) int {
	return slices.IndexFunc(c.list, func(s *sharedSnapshot) bool { return s.key == key })
}

func (c *snapshotCache) get(key snapshotKey) *sharedSnapshot {
	c.mu.Lock()
	defer c.mu.Unlock()
	at := c.index(key)
	if at < 0 {
		return nil
	}
	s := c.list[at]
	c.list = append(slices.Delete(c.list, at, at+1), s)
	return s
}

func (c *snapshotCache) add(s *sharedSnapshot) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.index(s.key) >= 0 {
		return
	}
	c.list, c.bytes = append(c.list, s), c.bytes+len(s.blocks)*blockBytes
	for c.bytes > maxSnapshotBytes {
		c.bytes -= len(c.list[0].blocks) * blockBytes
		c.list = slices.Delete(c.list, 0, 1)
	}
}

// isPureOperation reports whether a native operation depends only on its input, and leaves only caches outside the instance's memory.
func isPureOperation(name string) bool {
	return slices.Contains([]string{"script", "encode", "decode", "toLatin1", "fromLatin1", "toBase64", "fromBase64", "percentDecode", "url", "intl"}, name)
}

// start prepares a new instance for the module source, and runs the shared script. It returns the number of that script's lines.
func (i *Instance) start(shared Shared, source string, options Options) (lines int, err error) {
	if shared.Key == "" {
		return 0, engineError(i.prepare(source))
	}
	key := snapshotKey{shared.Key, options, i.limits, globals.MayCompareLocales(source)}
	s := i.engine.shared.get(key)
	if s != nil {
		err = i.restoreShared(s)
	} else if s, err = i.loadShared(shared, source); err == nil {
		s.key = key
		s.moveOffHeap()
		i.engine.shared.add(s)
	}
	if thrown, ok := errors.AsType[*Error](err); ok {
		thrown.Message += ", while loading the shared modules"
		thrown.InModules = true
	}
	if err != nil {
		return 0, err
	}
	i.sharedBytes = i.Bytes()
	return s.lines, nil
}

func engineError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("JavaScript engine: %w", err)
}

// loadShared compiles and runs a script. If the script reads the time or a random value, the snapshot is from before the run,
// because instances must not repeat each other's values.
func (i *Instance) loadShared(shared Shared, source string) (*sharedSnapshot, error) {
	text, err := shared.Source()
	if err != nil {
		return nil, err
	}
	if err := i.prepare(text + source); err != nil {
		return nil, engineError(err)
	}
	if err := i.preloadHTTP(text); err != nil {
		return nil, err
	}
	s := &sharedSnapshot{lines: strings.Count(text, "\n"), preludeRun: i.preludeRun, jobContext: i.jobContext}
	if s.script, err = i.eval(SharedName, "(function () { 'use strict'; "+text+"\n})", asScript); err != nil {
		return nil, err
	}
	if s.memoryImage, err = i.capture(); err != nil {
		return nil, err
	}
	i.chargeTime()
	i.current.used = 0 // a function must not fail because it happens to be the one that compiles
	i.current.host.Alive()
	seed := i.randomState()
	i.impure = false
	if err := i.runShared(s.script); err != nil {
		return nil, err
	}
	if !i.impure && i.randomState() == seed && !i.rejections.hasUnhandled() {
		s.script = 0
		s.memoryImage, err = i.capture()
	}
	return s, err
}

func (i *Instance) randomState() uint64 {
	state, _ := i.module.Memory().ReadUint64Le(i.engine.snapshot.randomState)
	return state
}

func (i *Instance) restoreShared(s *sharedSnapshot) error {
	if err := i.engine.snapshot.restore(i, s.memoryImage); err != nil {
		return engineError(err)
	}
	runtime.KeepAlive(s) // see moveOffHeap
	i.preludeRun, i.jobContext = s.preludeRun, s.jobContext
	i.globals.attach(i)
	if s.script == 0 {
		return nil
	}
	return i.runShared(s.script)
}

func (i *Instance) runShared(script uint32) error {
	result, thrown, err := i.callJS(script)
	if err != nil {
		return err
	}
	if thrown != 0 {
		return i.errorFromThrown(thrown)
	}
	return i.free(result, script)
}

// OwnBytes returns the part of Bytes that the function has needed beyond its Shared script.
func (i *Instance) OwnBytes() int { return i.Bytes() - i.sharedBytes }
