// Package local is what every protocol of a location works with: the location's name and store, and the fabrics that are open on this
// machine. Package node fills it in. What only one protocol needs is an interface of that protocol's package.
package local

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// Copy is a fabric or region that is open on this machine. Two values are equal if they are the same opening of it.
type Copy interface {
	Named() registry.Named
	Fabric() *fabric.Fabric
	// Registration returns the fabric's present record in the registry. The caller must not change it.
	Registration() *registry.Registration
	// HoldsAll reports whether the fabric's data is here, and is not being copied to this location.
	HoldsAll() bool
	// Parent returns the parent of a region, or nil while that is not here.
	Parent() Copy
	// Views returns the materialized queries, or nil while they do not run.
	Views() *matview.Views
	// HeardLevel returns the lowest feature level of the members, or 0 while one has not been heard.
	HeardLevel() uint32
}

// Host runs a location.
type Host interface {
	// ByID and ByName return an open fabric, or nil.
	ByID(id string) Copy
	ByName(registry.FabricName) Copy
	// Find returns the fabric that a request names, or the error for its client.
	Find(tenant, name string) (Copy, error)
	Directory() directory.Reader
	// Call runs a method at the location with an address or a name.
	Call(ctx context.Context, address, method string, body []byte) ([]byte, error)
	// Go runs work in the background. The location cancels it when it stops, and waits for it.
	Go(work func(context.Context))
	// Note adds an event for the operators of a tenant, or with "" for those of all.
	Note(level Level, kind, tenant, format string, args ...any)
}

// Level is the severity of an event.
type Level int

// The levels of events.
const (
	Info Level = iota
	Warn
	Error
)

// Location is one location on this machine.
type Location struct {
	Host
	Name   string
	Folder string // the data folder
	Env    env.Env
	Log    *slog.Logger

	// These are set when the store is open.
	Registry registry.Registry
	Disk     *pebble.DB // this machine's copy of Registry.DB, for work on its files

	Address string // in the mesh; set when the location listens
}

// Step is the Next method of a protocol of package cluster. It takes the monotonic time in milliseconds and the outcome of the last
// effect, and returns the next effect.
type Step func(now int64, last cluster.Outcome) cluster.Effect

// Run drives a protocol to its end. do performs the effects that need a fabric.
func (l *Location) Run(ctx context.Context, next Step, do func(context.Context, cluster.Effect) error) ([]byte, error) {
	var last cluster.Outcome
	for {
		e := next(l.Env.Clock.Monotonic().Milliseconds(), last)
		last = cluster.Outcome{}
		switch e := e.(type) {
		case cluster.Done:
			return e.Body, e.Err
		case cluster.Call:
			callCtx, cancel := context.WithTimeout(ctx, time.Duration(e.Timeout)*time.Millisecond)
			last.Body, last.Err = l.Call(callCtx, e.Address, e.Method, e.Body)
			cancel()
		case cluster.Sleep:
			last.Err = env.Sleep(ctx, l.Env.Clock, time.Duration(e.Millis)*time.Millisecond)
		default:
			last.Err = do(ctx, e)
		}
	}
}

// NoFabric is the answer to another location that names a fabric which is not open here.
func NoFabric(id string) error {
	return &mesh.CallError{Code: cluster.CodeNoFabric, Message: fmt.Sprintf("fabric %s is not at this location", id)}
}

// These pace the calls to other locations.
const (
	JoinRetry          = 200 * time.Millisecond
	SurveyTimeout      = 5 * time.Second
	MaxParallelSurveys = 32
)

// CompileCheck compiles the check expression of a collection, so that package fabric need
// not import the query language.
func CompileCheck(text string) (*fabric.Predicate, error) {
	p, err := predicate.Compile(text)
	if err != nil {
		return nil, err
	}
	return &fabric.Predicate{Fields: p.Fields(), Holds: p.Holds, Failure: p.Failure}, nil
}

// InView returns what read finds in a snapshot of a fabric.
func InView[T any](f *fabric.Fabric, read func(*fabric.View) (T, error)) (T, error) {
	v := f.View()
	result, err := read(v)
	return result, errors.Join(err, v.Close())
}
