package pipelinerunner_test

import (
	"context"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
)

func TestStoredIncarnations(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		entry, key, definition string
		subscription           string // empty if the pipeline is dropped
		createdMs              int64
	}{
		{"", "p", `{"created":"7","deployed":7,"placed":"s","placedSince":"7","states":"named","text":"T","user":"root"}`, "pipeline-p:7", 7},
		{`{"created:1:7":true}`, "p", `{"created":"7","deployed":7,"incarnation":1,"states":"named","text":"T","user":"root"}`, "pipeline-p", 7},
		{`{"created:36:5":true,"created:36:7":true}`, "p@36",
			`{"created":"7","deployed":7,"incarnation":36,"placed":"s","placedSince":"7","states":"named","text":"T","user":"root"}`, "pipeline-p:_10", 5},
		{`{"removed:2":true}`, "p@2", `{"created":"7","deployed":7,"incarnation":2,"states":"named","text":"T","user":"root"}`, "", 0},
	} {
		f := openFabric(t)
		writes := []fabric.Write{fabric.NewWrite(fabric.Insert, reserved.Pipelines, c.key, parse(c.definition))}
		if c.entry != "" {
			writes = append(writes, fabric.NewWrite(fabric.Insert, reserved.Pipelines, ":p", parse(c.entry)))
		}
		if err := reserved.Ensure(t.Context(), f, reserved.Pipelines); err != nil {
			t.Fatal(err)
		}
		if _, err := f.Commit(t.Context(), fabric.Transaction{Writes: writes}); err != nil {
			t.Fatal(err)
		}
		switch d, err := pipelinerunner.Find(f, "p"); {
		case err != nil || (d == nil) != (c.subscription == ""):
			t.Errorf("%s: found %+v: %v", c.definition, d, err)
		case d == nil:
		case d.Key() != c.key || d.Scope.Subscription("p") != c.subscription || d.FaultOwner().Since != c.createdMs:
			t.Errorf("%s: decoded %+v", c.definition, d)
		case c.createdMs == d.DeployedAt && d.Document().String() != c.definition:
			t.Errorf("%s: encoded %s", c.definition, d.Document())
		}
	}
}

// unsubscriptions is a database that only records the streams of the subscriptions that it should remove.
type unsubscriptions struct {
	compute.Database
	streams []string
}

func (u *unsubscriptions) Unsubscribe(_ context.Context, stream, _ string) error {
	u.streams = append(u.streams, stream)
	return nil
}

func TestFailedFirstDeploymentSparesTheLinksOfAConcurrentOne(t *testing.T) {
	t.Parallel()
	f := openFabric(t)
	d := pipelinerunner.Definition{Name: "p", Text: "@App:name('p') CREATE STREAM s (v LONG); " + // it is only parsed
		"CREATE SINK k WITH (type = 'kafka', bootstrap.servers = 'kafka.invalid:9092', topic = 'out') (v LONG); INSERT INTO k SELECT v FROM s;"}
	if _, err := d.Incarnate(f, nil); err != nil {
		t.Fatal(err)
	}
	released := func() []string {
		db := &unsubscriptions{}
		pipelinerunner.ReleaseUnusedLinks(t.Context(), compute.Env{Fabric: f, DB: db}, &d)
		return db.streams
	}
	if got := released(); !slices.Equal(got, []string{"p-k-outbox"}) {
		t.Errorf("alone, it has released %v", got)
	}
	if err := f.AppendMember(t.Context(), member.Change{Kind: member.Join, Origin: 2, Name: "syd", Address: "syd:1"}); err != nil {
		t.Fatal(err)
	}
	if got := released(); len(got) > 0 {
		t.Errorf("beside another location, it has released %v", got)
	}
}
