package pipelinerunner

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// newFabric opens a fabric of one location with a stream s.
func newFabric(t *testing.T) *fabric.Fabric {
	f, err := fabric.Open(fabric.Config{Name: "f", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	if err := errors.Join(f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "fra"}), stream.Ensure(t.Context(), f, "s", false)); err != nil {
		t.Fatal(err)
	}
	return f
}

func newProgram(t *testing.T, d *Definition) *Program {
	t.Helper()
	p, err := NewProgram(d, 1<<20, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// currentState is a version 1 state that names its program by the current fingerprint.
const currentState = "AZP5fT4DYA2cAwMAAM0P////////////AQEBAgL///////////8BAAEAAAEAAAQAAAAAAAAA////////////AQABAAABAAACAAAAAAAAAA=="

func emptyTable() *state.Table {
	table := state.NewTable(state.NewCache(0), 0)
	table.Begin(&state.Memory{})
	return table
}

// TestVersion1RecordIsConverted opens the record of a release without state tables. It has counted two low values and a high one.
func TestVersion1RecordIsConverted(t *testing.T) {
	t.Parallel()
	stored, err := base64.StdEncoding.DecodeString(currentState)
	if err != nil {
		t.Fatal(err)
	}
	f := newFabric(t)
	v := f.View()
	defer closeView(v)
	const text = "CREATE STREAM s (v LONG); INSERT INTO out SELECT 'low' AS k, count() AS n FROM s[v < 5]; INSERT INTO out SELECT 'high' AS k, count() AS n FROM s[v > 5]; "
	p := Processor{program: newProgram(t, &Definition{Text: text}), part: partition.OfOrigin(1), cursor: &Cursor{Self: 1}, tables: f.Streams().Tables()}
	if p.stored, err = decodeRecord(stored); err != nil {
		t.Fatal(err)
	}
	if err := p.open(v); err != nil || p.Idle() {
		t.Fatalf("the converted state is not due for a commit: %v", err)
	}
	c, err := p.Checkpoint(v)
	if err != nil || !c.record.hasTable() || len(c.Cells[0].Changes.Cells) != 2 || flow.CountsIn(c.record.flow).Events != 3 {
		t.Errorf("the checkpoint is %+v: %v", c, err)
	}
}

// TestStateFollowsReorderedQueries resumes stored states after the program's two queries were swapped, and checks that each
// keeps its own count. Both sample states have counted two low values and a high one. legacyState identifies its program by the
// fingerprint that older releases used.
func TestStateFollowsReorderedQueries(t *testing.T) {
	t.Parallel()
	const (
		input       = "CREATE STREAM s (v LONG); "
		low         = "INSERT INTO out SELECT 'low' AS k, count() AS n FROM s[v < 5]; "
		high        = "INSERT INTO out SELECT 'high' AS k, count() AS n FROM s[v > 5]; "
		first       = input + low + high
		swapped     = input + high + low
		legacyState = "ASfdM5WUORU2AwMAAM0P////////////AQEBAgL///////////8BAAEAAAEAAAQAAAAAAAAA////////////AQABAAABAAACAAAAAAAAAA=="
	)
	v := newFabric(t).View()
	defer closeView(v)
	for name, c := range map[string]struct {
		stored  string
		then    []string // programs that are deployed before the partition runs again
		adopted bool     // resume must report that another program wrote the state
	}{
		"upgraded":                   {legacyState, nil, false},
		"upgraded and deployed":      {legacyState, []string{first}, true},
		"upgraded and changed":       {legacyState, []string{swapped}, true},
		"upgraded and changed twice": {legacyState, []string{swapped, swapped + " "}, true},
		"unchanged":                  {currentState, nil, false},
		"changed":                    {currentState, []string{swapped}, true},
		"changed and back":           {currentState, []string{swapped, first}, false},
	} {
		d := Definition{Text: first, legacyStates: c.stored == legacyState}
		for _, text := range c.then {
			next := Definition{Text: text}
			next.keepPrograms(&d)
			d = next
		}
		stored, err := base64.StdEncoding.DecodeString(c.stored)
		if err != nil {
			t.Fatal(err)
		}
		run, adopted, err := newProgram(t, &d).resume(v, emptyTable(), stored)
		if err != nil || adopted != c.adopted {
			t.Fatalf("%s: adopted %v, %v", name, adopted, err)
		}
		var got []string
		for _, row := range run.Do(&flow.Step{Events: []flow.Event{{Origin: 1, At: 1, Payload: []byte(`{"v":1}`)}, {Origin: 1, At: 1, Payload: []byte(`{"v":9}`)}}}).Rows {
			got = append(got, string(row.Text))
		}
		if want := `{"k":"low","n":3} {"k":"high","n":2}`; strings.Join(got, " ") != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

// A location receives a partition with the state of the next program while it still runs the previous one. It must refuse to
// resume instead of discarding the aggregates.
func TestStateOfNewerDeploymentIsRefused(t *testing.T) {
	t.Parallel()
	const counts = "CREATE STREAM s (v LONG); INSERT INTO n SELECT count() AS n FROM s; "
	f := newFabric(t)
	if err := reserved.Ensure(t.Context(), f, Collection); err != nil {
		t.Fatal(err)
	}
	next := Definition{Name: "p", Text: counts + "INSERT INTO sums SELECT sum(v) AS sum FROM s;"}
	if _, err := f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, Collection, "p", next.Document())}}); err != nil {
		t.Fatal(err)
	}
	v := f.View()
	defer closeView(v)
	if _, _, err := newProgram(t, &Definition{Name: "p", Text: counts}).resume(v, emptyTable(), newProgram(t, &next).plan.NewTrial().Header()); !errors.Is(err, delivery.ErrRepositioned) {
		t.Errorf("the partition resumed with the old program: %v", err)
	}
}

// A pipeline with the placement "everywhere" stores its checkpoint even if its context is already canceled. Nothing fences that
// commit, so it must finish before the next run reads the state.
func TestLocalCommitCompletesAfterCancellation(t *testing.T) {
	t.Parallel()
	f := newFabric(t)
	d := &Definition{id: "i", Text: `@App:placement('everywhere') CREATE STREAM s (x LONG); CREATE TABLE LOCAL t (x LONG); INSERT INTO t SELECT x FROM s;`}
	r := &pipelineRun{Config: &Config{Env: compute.Env{Fabric: f, Clock: env.RealClock(), Traffic: &compute.Traffic{}}}, program: newProgram(t, d), core: f.Core()}
	part, err := r.openLocal(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := part.commit(ctx, nil, &Output{}, nil); err != nil {
		t.Fatal(err)
	}
	if _, found, err := f.Get(t.Context(), reserved.PipelineStates, "i"); err != nil || !found {
		t.Errorf("nothing is stored: %v", err)
	}
}

// A pipeline keeps its permission to call removed sinks, because its outbox may still have rows for them.
func TestFormerSinksKeepTheirGrant(t *testing.T) {
	t.Parallel()
	const input = "CREATE STREAM s (x LONG); "
	previous := &Definition{id: "i", Text: input + `CREATE SINK web WITH (type = 'http', publisher.url = 'https://example.org/a') (x LONG); INSERT INTO web SELECT x FROM s;
CREATE SINK tell WITH (type = 'query-worker', query.worker.name = 'tell') (x LONG); INSERT INTO tell SELECT x FROM s;`}
	d := Definition{Text: input + "INSERT INTO out SELECT x FROM s;"}
	if _, err := d.InheritFrom(previous, newProgram(t, &d).plan, "j"); err != nil || d.formerSinks != "example.org,query/tell" {
		t.Errorf("the former sinks are %q, %v", d.formerSinks, err)
	}
	if grant := d.Grant(); !slices.Equal(grant.Hosts, []string{"example.org"}) || !slices.Equal(grant.Queries, []string{"tell"}) {
		t.Errorf("the grant is %+v", grant)
	}
}

// A window closes without a new message, and its row fails. The depth (hop count) of the fault message is one more than that of
// the message in the window.
func TestFaultsOfWindowsHaveTheirDepth(t *testing.T) {
	t.Parallel()
	program := newProgram(t, &Definition{Text: `CREATE STREAM s (x LONG); INSERT INTO out SELECT str:repeat('ab', sum(x)) AS text FROM s WINDOW TUMBLING_TIME(1 sec);`})
	for depth, published := range map[uint8]bool{5: true, consumer.MaxDepth + 1: false} {
		p := &Processor{program: program, run: program.plan.New()}
		p.run.Do(&flow.Step{Events: []flow.Event{{Origin: 1, At: 1, Depth: depth, Payload: []byte(`{"x":1000000000}`)}}})
		result := p.run.Do(&flow.Step{Upto: 10_000})
		out := p.buildOutput(nil, &result, nil).Messages()
		if len(result.Faults) != 1 || len(out) > 0 != published || published && !bytes.Contains(out[0].Batch, nextDepthProperties(depth)) {
			t.Errorf("at the depth %d: faults %v, messages %v", depth, result.Faults, out)
		}
	}
}

// TestAssignments checks which location owns each partition. A location on the pipeline's list keeps its own partition, the
// others go to the nearest listed one, and unknown names are ignored.
func TestAssignments(t *testing.T) {
	t.Parallel()
	members := member.Table{}
	for i, m := range []struct {
		name                string
		latitude, longitude float64
	}{{"fra", 50, 9}, {"par", 49, 2}, {"syd", -34, 151}, {"akl", -37, 175}} {
		change := member.Change{Kind: member.Join, Origin: clock.Origin(i + 1), Name: m.name, Latitude: m.latitude, Longitude: m.longitude}
		if i == 0 {
			change.Kind, change.Fabric = member.Create, "f"
		}
		var err error
		if members, err = members.Apply(change, clock.Stamp{Time: clock.Time(i + 1), Origin: 1}); err != nil {
			t.Fatal(err)
		}
	}
	roundTrip := func(a, b *member.Member) time.Duration {
		return mesh.RoundTrip(mesh.Place{Latitude: a.Latitude, Longitude: a.Longitude}, mesh.Place{Latitude: b.Latitude, Longitude: b.Longitude})
	}
	d := Definition{Locations: "syd,fra,gone"}
	got := d.assignment(partition.All(0, []clock.Origin{1, 2, 3, 4}), members, roundTrip)
	for origin, want := range map[clock.Origin]clock.Origin{1: 1, 2: 1, 3: 3, 4: 3} {
		if home := got.Homes[partition.OfOrigin(origin).Name]; home != want {
			t.Errorf("the partition of %v is assigned to %v, want %v", origin, home, want)
		}
	}
	keyed := map[clock.Origin]int{}
	for _, home := range d.assignment(partition.All(16, nil), members, roundTrip).Homes {
		keyed[home]++
	}
	if keyed[1] != 8 || keyed[3] != 8 {
		t.Errorf("the partitions of keys are at %v, want half of them at each", keyed)
	}
	if d.Locations = "gone"; !d.Stranded(members) || len(d.assignment(partition.All(1, nil), members, roundTrip).Homes) != 0 {
		t.Error("a pipeline without a location runs")
	}
}
