// Package devtest is the server's side of the test kit for applications, client/js/src/testing.ts. The kit starts `selvedge dev --test`,
// and exchanges lines of JSON with it: the kit asks for a planet and answers outgoing requests. It controls the clock and the links over
// HTTP, with root's key.
//
// Each test gets a new planet in memory, with its own clock and links, so nothing of a test reaches the next. A process runs one planet
// at a time, because it must be able to tell when that is idle. Only the compiled JavaScript engine is kept.
package devtest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/node"
)

// Config is the application under test.
type Config struct {
	// Apply deploys the application to a new planet, and returns the name of its fabric. variables replace those of the environment.
	// settle waits until all locations have what was written so far.
	Apply func(ctx context.Context, d *node.Dev, variables map[string]string, settle func() error) (fabric string, err error)
	// TestUsers is as in node.DevConfig.
	TestUsers func() (map[string]map[string]any, error)
	// EngineFolder caches the compiled JavaScript engine for the next process.
	EngineFolder string
	Logger       *slog.Logger
}

// command is a line from the kit. It has one of the members.
type command struct {
	Start  *startCommand `json:"start"`
	Stop   bool          `json:"stop"`
	Answer *answer       `json:"answer"`
}

type startCommand struct {
	Locations string            `json:"locations"` // as for node.ParsePlaces
	Env       map[string]string `json:"env"`
}

// event is a line for the kit. One without a Request is the reply to a start or a stop.
type event struct {
	Request *request `json:"request,omitempty"`
	Started *started `json:"started,omitempty"`
	Error   string   `json:"error,omitempty"`
}

type started struct {
	Locations []location `json:"locations"`
	APIKey    string     `json:"apiKey"`
	Fabric    string     `json:"fabric"`
}

type location struct {
	Name string `json:"name"`
	URL  string `json:"url"`
}

type session struct {
	cfg       Config
	fixture   *node.Fixture
	functions functionClock
	outgoing  *outgoing
	planet    *planet // nil between tests

	mu  sync.Mutex
	out *json.Encoder
}

// Serve runs the commands of the kit until its input or the context ends. The input ends with the kit's process, however that dies.
func Serve(ctx context.Context, cfg Config, in io.Reader, out io.Writer) error {
	s := &session{cfg: cfg, out: json.NewEncoder(out)}
	s.functions.Clock = env.RealClock()
	s.fixture, s.outgoing = node.NewFixtureWith(&s.functions, cfg.EngineFolder), newOutgoing(func(r *request) { s.send(event{Request: r}) })
	ctx, cancel := context.WithCancelCause(ctx)
	commands := make(chan command)
	go func() { cancel(s.read(ctx, in, commands)) }()
	for {
		select {
		case c := <-commands:
			s.send(s.run(ctx, c))
		case <-ctx.Done():
			err := context.Cause(ctx)
			if errors.Is(err, io.EOF) || errors.Is(err, context.Canceled) {
				err = nil
			}
			return errors.Join(err, s.stop(ctx))
		}
	}
}

// read delivers answers itself, because a start may wait for one.
func (s *session) read(ctx context.Context, in io.Reader, commands chan<- command) error {
	for lines := json.NewDecoder(in); ; {
		var c command
		if err := lines.Decode(&c); err != nil {
			return fmt.Errorf("reading a command of the test kit: %w", err)
		}
		if c.Answer != nil {
			s.outgoing.deliver(c.Answer)
			continue
		}
		select {
		case commands <- c:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *session) send(e event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.out.Encode(e) // if the kit is gone, the input ends too
}

func (s *session) run(ctx context.Context, c command) (reply event) {
	if c.Start == nil && !c.Stop {
		return event{Error: "unknown command: use the test kit of the same version as the program selvedge"}
	}
	err := s.stop(ctx)
	if err == nil && c.Start != nil {
		if reply.Started, err = s.start(ctx, c.Start); err != nil {
			err = errors.Join(err, s.stop(ctx))
		}
	}
	if err != nil {
		return event{Error: err.Error()}
	}
	return reply
}

func (s *session) start(ctx context.Context, c *startCommand) (*started, error) {
	p := newPlanet(s.outgoing)
	s.functions.planet.Store(p.clock)
	fabric, err := s.deploy(ctx, p, c)
	if err != nil {
		return nil, err
	}
	reply := &started{APIKey: p.dev.APIKey(), Fabric: fabric}
	for _, l := range p.dev.Locations() {
		reply.Locations = append(reply.Locations, location{l.Name, l.URL})
	}
	return reply, p.settle(ctx)
}

// deploy starts the locations of a planet, and applies the application.
func (s *session) deploy(ctx context.Context, p *planet, c *startCommand) (fabric string, err error) {
	stopSkipping := p.skipWaits(ctx)
	defer func() { stopSkipping() }()
	if err := p.start(ctx, c.Locations, s.fixture, &s.cfg); err != nil {
		return "", err
	}
	s.planet = p
	return s.cfg.Apply(ctx, p.dev, c.Env, func() error {
		stopSkipping() // settling moves the clock itself
		defer func() { stopSkipping = p.skipWaits(ctx) }()
		return p.settleBriefly(ctx)
	})
}

func (s *session) stop(ctx context.Context) error {
	p := s.planet
	if s.planet = nil; p == nil {
		return nil
	}
	return p.close(ctx)
}
