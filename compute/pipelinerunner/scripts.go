package pipelinerunner

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/sandbox"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

// Limits of a program's JavaScript, in addition to the sandbox's limits for each call. A step is one transaction of the pipeline.
const (
	maxScriptStepTime  = 100 * time.Millisecond // after this much time in scripts, a step takes no further event and yields the CPU
	maxScriptEventTime = 10 * time.Second       // limits the total CPU time of the calls that one event causes
	maxArgumentBytes   = 4 << 20
)

// scriptCalls runs the JavaScript functions of a program during one step.
type scriptCalls struct {
	ctx       context.Context
	env       *compute.Env
	pipeline  string // empty in a dry run, which shares no variables with a running pipeline
	program   *pipeline.Program
	functions map[string]*sandbox.Function

	elapsed, cpuTime time.Duration
	err              error // the sandbox has failed for a reason unrelated to the event, so the step must not be committed
}

// attachScripts lets a step call the functions of a program. The caller checks the field err after the step.
func attachScripts(ctx context.Context, env *compute.Env, name string, program *pipeline.Program, step *flow.Step) *scriptCalls {
	s := &scriptCalls{ctx: ctx, env: env, pipeline: name, program: program}
	if len(program.Scripts) > 0 {
		s.functions = map[string]*sandbox.Function{}
		step.Script, step.Overdue = s.call, func() bool { return s.err != nil || s.elapsed >= maxScriptStepTime }
	}
	return s
}

// scriptFunction wraps a body in a module. It uses the constructor Function to leave JavaScript's strict mode, because programs
// ported from other systems assign to variables that they do not declare.
func scriptFunction(env *compute.Env, pipelineName string, program *pipeline.Program, i int) *sandbox.Function {
	script := &program.Scripts[i]
	source := "const run = new Function('data', " + value.String(script.Body).String() + ")\nexport default (...data) => run(data) ?? null"
	if program.ReferenceRules { // the body finds its arguments in both data and arguments
		body := value.String("return function () {" + script.Body + "\n}")
		source = "const bind = new Function('data', " + body.String() + ")\nexport default (...data) => bind(data)(...data) ?? null"
	}
	return &sandbox.Function{Key: fmt.Sprintf("%s/%s/pipeline/%s/%s/%x", env.Tenant, env.Name, pipelineName, script.Name, sha256.Sum256([]byte(source))),
		Name: script.Name + ".js", Tenant: env.Tenant, Export: "default", Source: func() (string, error) { return source, nil }}
}

// call implements flow.Step.Script.
func (s *scriptCalls) call(name string, args []value.Value) ([]byte, error) {
	i := slices.IndexFunc(s.program.Scripts, func(d pipeline.Script) bool { return d.Name == name })
	event := value.AppendJSON(nil, value.Array(args...))
	switch {
	case s.err != nil:
		return nil, s.err
	case i < 0:
		return nil, fmt.Errorf("the program declares no function %s", name)
	case len(event) > maxArgumentBytes:
		return nil, fmt.Errorf("the arguments of %s have %d bytes, at most %d are allowed", name, len(event), maxArgumentBytes)
	case s.cpuTime > maxScriptEventTime:
		return nil, fmt.Errorf("functions have computed for more than %s for one event: call %s for fewer rows", maxScriptEventTime, name)
	}
	if s.functions[name] == nil {
		s.functions[name] = scriptFunction(s.env, s.pipeline, s.program, i)
	}
	start := s.env.Clock.Monotonic()
	result, err := s.env.Sandbox.Run(s.ctx, s.functions[name], event, scriptHost{})
	s.elapsed, s.cpuTime = s.elapsed+s.env.Clock.Monotonic()-start, s.cpuTime+result.Time
	if err == nil {
		return result.Value, nil
	}
	causedByScript, err := scriptError(s.ctx, name, err)
	if !causedByScript {
		s.err = err
	}
	return nil, err
}

// scriptError describes an error of the sandbox, and reports whether the function has caused it.
func scriptError(ctx context.Context, name string, cause error) (causedByScript bool, err error) {
	var thrown *quickjs.Error
	switch {
	case ctx.Err() != nil:
		return false, ctx.Err()
	case errors.As(cause, &thrown) && thrown.Reason != quickjs.Canceled:
		withoutPosition := quickjs.Error{Reason: thrown.Reason, Name: thrown.Name, Message: thrown.Message} // the position is that of the wrapper
		return true, fmt.Errorf("the function %s: %w", name, &withoutPosition)
	}
	return false, errcode.Fail(errcode.Overloaded, "the function %s cannot run now: %v", name, cause)
}

// CheckScripts refuses a program with a function that is not valid JavaScript.
func CheckScripts(ctx context.Context, env compute.Env, program *pipeline.Program) error {
	for i := range program.Scripts {
		if _, err := env.Sandbox.Run(ctx, scriptFunction(&env, "", program, i), nil, scriptHost{}); err != nil {
			causedByScript, err := scriptError(ctx, program.Scripts[i].Name, err)
			if causedByScript {
				return errcode.Fail(errcode.PipelineInvalid, "%v", err)
			}
			return errcode.From(err)
		}
	}
	return nil
}

// scriptHost is the host of the functions of a program, which have no database.
type scriptHost struct{}

// Ask implements quickjs.Host, and rejects every database call.
func (scriptHost) Ask(string, []byte) []byte {
	return (&quickjs.Failure{Message: "a function of a pipeline has no database: join a table, and pass its fields"}).Answer()
}

// Alive implements quickjs.Host.
func (scriptHost) Alive() {}
