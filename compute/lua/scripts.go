// Package lua runs the scripts of Redis (EVAL, EVALSHA and SCRIPT) with package interp, in child processes of package sandbox.
//
// # Guarantees
//
//   - Values and replies convert as in Redis 7.0.
//   - A script reaches nothing but the commands that its caller answers. Globals and libraries are read-only, and each owner has its own.
//   - A script beyond a limit gives ErrKilled, which it cannot catch. It has its process to itself, so no other script is affected.
//
// # Calls
//
// The key of a call is the owner, and its name is the script's SHA-1. The event holds KEYS and ARGV; without one the script is only
// compiled. Events, commands and results are replies in the form of appendReply.
package lua

import (
	"context"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/sandbox"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/redis"
)

// ErrKilled is wrapped by the error for a script that exceeded a limit.
var ErrKilled = errors.New("the script was killed and wrote nothing")

const (
	maxScriptBytes = 1 << 20
	maxInputBytes  = 16 << 20 // of KEYS and ARGV together, and of the reply to one command
	maxLogLines    = 10       // of one run
	maxLogBytes    = 1 << 10
)

// The host calls of a script.
const (
	methodSource  = "script"
	methodCommand = "command"
	methodLog     = "log"
)

// Scripts caches and runs the scripts of a machine. It is safe for concurrent use.
type Scripts struct {
	engine    sandbox.Engine
	processes *sandbox.Exclusive // nil if scripts run in this process
	cache     cache
	log       *slog.Logger
}

// New returns Scripts whose child processes run command, which must call Serve. Without a command, scripts run in this
// process, where nothing limits their memory.
func New(command []string, e env.Env, log *slog.Logger) *Scripts {
	if len(command) == 0 {
		return &Scripts{engine: &engine{env: e, limits: quickjs.DefaultLimits()}, log: log}
	}
	processes := sandbox.NewExclusive(command, e.Clock, log)
	return &Scripts{engine: processes, processes: processes, log: log}
}

// Close kills the child processes.
func (s *Scripts) Close() {
	if s.processes != nil {
		s.processes.Close()
	}
}

// Forget empties the cache of an owner.
func (s *Scripts) Forget(owner string) { s.cache.flush(owner) }

// Eval runs EVAL, EVALSHA or one of their _RO forms, whose arity the caller has checked. owner is TENANT/FABRIC. call gets only
// commands that passed redis.Check and that the script may use. After an error the caller must discard what call has written.
func (s *Scripts) Eval(ctx context.Context, owner string, args []string, call func(args []string) redis.Reply) (redis.Reply, error) {
	name, readOnly := strings.CutSuffix(strings.ToLower(args[0]), "_ro")
	keyCount, err := strconv.Atoi(args[2])
	switch rest := args[3:]; {
	case name == "evalsha" && len(args[1]) != 2*sha1.Size:
		return noScript(), nil
	case err != nil || strconv.Itoa(keyCount) != args[2]:
		return redis.Error("ERR value is not an integer or out of range"), nil
	case keyCount > len(rest):
		return redis.Error("ERR Number of keys can't be greater than number of args"), nil
	case keyCount < 0:
		return redis.Error("ERR Number of keys can't be negative"), nil
	}
	var code *script
	if name == "eval" {
		var failure redis.Reply
		if code, failure, err = s.load(ctx, owner, args[1]); code == nil {
			return failure, err
		}
	} else if code = s.cache.get(owner, strings.ToLower(args[1])); code == nil {
		return noScript(), nil
	}
	if readOnly && code.hasShebang && !code.noWrites {
		return redis.Error("ERR Can not execute a script with write flag using *_ro command."), nil
	}
	event := appendReply(nil, redis.Array(bulks(args[3:3+keyCount]), bulks(args[3+keyCount:])))
	if len(event) > maxInputBytes {
		return redis.Error(fmt.Sprintf("ERR the keys and arguments of a script may have at most %d bytes", maxInputBytes)), nil
	}
	return s.run(ctx, owner, event, &host{script: code, call: call, readOnly: readOnly || code.noWrites})
}

func noScript() redis.Reply { return redis.Error("NOSCRIPT No matching script. Please use EVAL.") }

// Manage runs SCRIPT.
func (s *Scripts) Manage(ctx context.Context, owner string, args []string) (redis.Reply, error) {
	name, rest := strings.ToLower(args[1]), args[2:]
	switch {
	case name == "load" && len(rest) == 1:
		code, failure, err := s.load(ctx, owner, rest[0])
		if code == nil {
			return failure, err
		}
		return redis.Bulk(code.sha), nil
	case name == "exists" && len(rest) > 0:
		found := make([]redis.Reply, len(rest))
		for i, sha := range rest {
			if found[i] = redis.Integer(0); s.cache.get(owner, strings.ToLower(sha)) != nil {
				found[i].Int = 1
			}
		}
		return redis.Array(found...), nil
	case name == "flush":
		if len(rest) > 1 || len(rest) == 1 && !strings.EqualFold(rest[0], "sync") && !strings.EqualFold(rest[0], "async") {
			return redis.Error("ERR SCRIPT FLUSH only support SYNC|ASYNC option"), nil
		}
		s.Forget(owner)
		return redis.OK(), nil
	case name == "load", name == "exists":
		return redis.Error("ERR wrong number of arguments for 'script|" + name + "' command"), nil
	case name == "kill":
		return redis.Error("ERR SCRIPT KILL is not supported: a script that runs too long is killed by itself"), nil
	}
	return redis.Error(oneLine(fmt.Sprintf("ERR unknown subcommand '%.128s'. SCRIPT has LOAD, EXISTS and FLUSH.", args[1]))), nil
}

// load returns the cached script, or compiles and caches it. Without a script, the reply or the error says why.
func (s *Scripts) load(ctx context.Context, owner, source string) (*script, redis.Reply, error) {
	if len(source) > maxScriptBytes {
		return nil, redis.Error(fmt.Sprintf("ERR a script may have at most %d bytes", maxScriptBytes)), nil
	}
	sha := sha1Hex(source)
	if code := s.cache.get(owner, sha); code != nil {
		return code, redis.Reply{}, nil
	}
	code := &script{sha: sha, body: strings.Clone(source)} // the source may be part of a larger buffer
	if problem := code.cutShebang(); problem != "" {
		return nil, redis.Error(oneLine("ERR " + problem)), nil
	}
	if reply, err := s.run(ctx, owner, nil, &host{script: code}); err != nil || reply.Failed() {
		return nil, reply, err
	}
	s.cache.add(owner, code)
	return code, redis.Reply{}, nil
}

func (s *Scripts) run(ctx context.Context, owner string, event []byte, h *host) (redis.Reply, error) {
	h.owner, h.log = owner, s.log
	tenant, _, _ := strings.Cut(owner, "/")
	result, err := s.engine.Run(ctx, &sandbox.Function{Key: owner, Name: h.script.sha, Tenant: tenant}, event, h)
	var stopped *quickjs.Error
	switch {
	case err == nil:
		return decodeReply(result.Value)
	case ctx.Err() != nil:
		return redis.Reply{}, ctx.Err()
	case errors.Is(err, sandbox.ErrLost):
		return redis.Reply{}, fmt.Errorf("%w: it needed too much memory, or its process was stopped", ErrKilled)
	case errors.As(err, &stopped):
		return redis.Reply{}, fmt.Errorf("%w: %s", ErrKilled, strings.TrimPrefix(stopped.Message, "the function was killed: "))
	}
	return redis.Reply{}, err
}

// host answers the host calls of one run. It checks commands here, because the child process is not trusted.
type host struct {
	owner    string
	log      *slog.Logger
	script   *script
	call     func(args []string) redis.Reply // nil while the script is only compiled
	readOnly bool
}

// Ask implements quickjs.Host. An empty answer to a command says that its reply is too large.
func (h *host) Ask(method string, arguments []byte) []byte {
	switch method {
	case methodSource:
		return []byte(h.script.body)
	case methodLog: // a tenant must not fill the operator's log, so the level of the script does not count
		h.log.Debug("redis.log", "fabric", h.owner, "script", h.script.sha, "message", string(arguments))
		return nil
	}
	request, err := decodeReply(arguments)
	if err != nil || len(request.Items) == 0 || h.call == nil {
		return nil
	}
	args := make([]string, len(request.Items))
	for i, item := range request.Items {
		args[i] = item.Text
	}
	if answer := appendReply(nil, h.command(args)); len(answer) <= maxInputBytes {
		return answer
	}
	return nil
}

// Alive implements quickjs.Host.
func (h *host) Alive() {}

func (h *host) command(args []string) redis.Reply {
	c, _ := redis.Check(args)
	switch {
	case c == nil && (len(args) == 0 || !redis.IsCommand(args[0])):
		return redis.Error("ERR Unknown Redis command called from script")
	case c == nil:
		return redis.Error("ERR Wrong number of args calling Redis command from script")
	case c.NoScript, c.Blocking && c.Group != "stream":
		return redis.Error("ERR This Redis command is not allowed from script")
	case h.readOnly && c.Write:
		return redis.Error("ERR Write commands are not allowed from read-only scripts.")
	case c.Waits(args):
		return redis.Error("ERR " + args[0] + " command is not allowed with BLOCK option from scripts")
	}
	return h.call(args)
}

func sha1Hex(text string) string {
	sum := sha1.Sum([]byte(text))
	return hex.EncodeToString(sum[:])
}

// oneLine makes a text fit for a status or an error, which a line break would end.
func oneLine(text string) string {
	return strings.ReplaceAll(strings.ReplaceAll(text, "\r", " "), "\n", " ")
}
