package pipelinerunner

import (
	"cmp"
	"errors"
	"log/slog"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/stream/delivery"
)

// A pipeline is a streaming SQL job that stores the state of its windows and aggregates. A user can redeploy it with a changed text, so the
// state found at a start may come from another program. A state carries the fingerprint of the plan that wrote it, by which resume finds
// that plan and takes over what still applies. Older releases use a "legacy" fingerprint, which covers the state's layout but no names.

// defaultStepEvents is the default of Program.StepEvents.
const defaultStepEvents = 5000

// Program is the compiled SQL text of a stored pipeline (a Definition). A Processor runs it for one partition. All processors
// of a pipeline at one location share the Program, on one goroutine.
type Program struct {
	// StepEvents is the target size of one transaction (a step). A step stops reading batches of an input once it has this many messages
	// per hash partition, on average. During a backlog the number doubles, up to maxDoublings times.
	StepEvents int

	def             Definition
	plan            *flow.Plan
	subscribed      string                 // Definition.SubscribedStream
	starts          []fabric.InputPosition // Definition.startPositions
	reader          batchReader
	maxMessageBytes int
	log             *slog.Logger
	lastBatchCaches map[string]*lastBatchCache // by Collection.ID
}

// NewProgram compiles a definition for a fabric that accepts messages of up to maxMessageBytes.
func NewProgram(d *Definition, maxMessageBytes int, log *slog.Logger) (*Program, error) {
	plan, err := Compile(d.Text)
	if err != nil {
		return nil, err
	}
	if d.legacyStates { // its stored states have that fingerprint
		plan = plan.WithLegacyFingerprint()
	}
	if d.Scope.Gathers() {
		plan = plan.WithMixedOrigins()
	}
	return &Program{StepEvents: defaultStepEvents, def: *d, plan: plan, subscribed: d.SubscribedStream(plan), starts: d.startPositions(),
		maxMessageBytes: maxMessageBytes, log: log}, nil
}

// NextRound is called after each round-robin pass over the processors. It frees the batches that they no longer read.
func (p *Program) NextRound() { p.reader.nextRound() }

// stateful reports whether the program keeps anything from one event to the next. LostStates(nil) lists the outputs of all stateful queries.
func (p *Program) stateful() bool { return len(p.plan.LostStates(nil)) > 0 }

// resume restores the state that this program or a previously deployed one has stored. It fails with flow.ErrState if no known
// program wrote that state. adopted is true if a different program did. The snapshot v must not be older than stored.
func (p *Program) resume(v *fabric.View, table *state.Table, stored []byte) (run *flow.Run, adopted bool, err error) {
	if run, err = p.plan.Open(table, stored); !errors.Is(err, flow.ErrState) {
		return run, false, err
	}
	// Another location may already run a newer program. Its definition replicates before its state, so v would show it.
	// ErrRepositioned then restarts the pipeline.
	if current, err := find(v, p.def.Name); err != nil || current != nil && current.Text != p.def.Text {
		return nil, false, cmp.Or(err, delivery.ErrRepositioned)
	}
	for _, earlier := range p.def.possibleWriters() {
		if run, err = p.plan.OpenFrom(earlier, table, stored); !errors.Is(err, flow.ErrState) {
			return run, true, err
		}
	}
	// A regional pipeline (see Scope) keeps its state in the region, which replicates separately from the definition.
	// So there the state can arrive first.
	if p.def.Scope.Regional() {
		return nil, false, errcode.Fail(errcode.RegionUnreachable, "another member has run a program that this location does not have yet; if that persists, drop the pipeline and deploy it again")
	}
	p.log.Warn("the windows and aggregates of a pipeline are reset: its stored state matches no known program", "pipeline", p.def.Name)
	return nil, true, flow.ErrState
}

// possibleWriters lists the plans that may have stored a state. A legacy state fits every
// program with the same layout, so the last program that stored such states comes first among the legacy plans.
func (d *Definition) possibleWriters() []*flow.Plan {
	var current, legacy []*flow.Plan
	for _, text := range append([]string{d.Text}, d.earlierPrograms()...) {
		plan, err := Compile(text)
		if err != nil {
			continue // a newer release wrote the program
		}
		at := len(legacy)
		if fingerprint(plan) == d.legacyFingerprint {
			at = 0
		}
		current, legacy = append(current, plan), slices.Insert(legacy, at, plan.WithLegacyFingerprint())
	}
	return append(current, legacy...)
}

// InputNames lists the streams that a program reads, separated by commas.
func InputNames(plan *flow.Plan) string {
	var names []string
	for _, s := range plan.Inputs {
		names = append(names, s.Target)
	}
	return strings.Join(names, ", ")
}

// OutputNames lists the streams and collections that a program writes.
func OutputNames(plan *flow.Plan) (names []string) {
	for _, s := range plan.Program.Streams {
		if s.Output {
			names = append(names, s.Target)
		}
	}
	return names
}
