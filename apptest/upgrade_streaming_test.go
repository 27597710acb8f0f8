package apptest

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// recordsRelease is a release that stores the whole state of a pipeline's partition as one record.
const recordsRelease = "08d337b9"

// upgradeQueries covers every operator of that release. Each entry has the selected expression and the text after FROM.
var upgradeQueries = [][2]string{
	{"sum(x)", "a GROUP BY k"},
	{"sum(x) + 100 * count() + 1000 * distinctCount(x % 3)", "a WINDOW TUMBLING_TIME(1 day) GROUP BY k"},
	{"math:round(avg(x) * 10 + stdDev(x) * 1000)", "a WINDOW TUMBLING_TIME(2 days) GROUP BY k"},
	{"first(x) + 100 * last(x)", "a WINDOW TUMBLING_LENGTH(4) GROUP BY k"},
	{"min(x) + 100 * max(x)", "a WINDOW SLIDING_TIME(5 hours) GROUP BY k"},
	{"sum(x)", "a WINDOW SLIDING_LENGTH(3) GROUP BY k"},
	{"count()", "a WINDOW SESSION(5 hours) GROUP BY k"},
	{"a.x + 100 * b.x", "a WINDOW SLIDING_TIME(1 day) JOIN b WINDOW SLIDING_TIME(1 day) ON a.k == b.k"},
	{"p.x + 100 * q.x", "EVERY p=a -> q=a[k == p.k AND x > p.x + 2] WITHIN 1 day"},
	{"p.x", "EVERY p=a -> NOT b[x == p.x + 6] FOR 1 day"},
	{"p.x + 100 * q.x + 10000 * r.x", "EVERY p=a -> q=a[x == p.x + 2] AND r=b[x == p.x + 5]"},
	{"x", "a OUTPUT ALL EVERY 4 EVENTS"},
	{"x", "a GROUP BY k OUTPUT FIRST EVERY 1 day"},
	{"x", "a[x < 3] GROUP BY k OUTPUT LAST EVERY 1 day"},
}

// upgradePlacements lists the ways in which a pipeline's work can be divided among locations. The test runs one pipeline for each.
var upgradePlacements = []string{"origin", "key", "one", "everywhere"}

// upgradeProgram writes the rows of all queries to the stream with the name of its placement.
func upgradeProgram(placement string) string {
	text := fmt.Sprintf(`@App:placement('%s') CREATE STREAM events (k STRING, x LONG, at LONG) WITH (event.time = 'at'); CREATE SINK %s out WITH (stream = '%[1]s') (q LONG, n DOUBLE);
		INSERT INTO a SELECT k, x FROM events[x > 0]; INSERT INTO b SELECT k, x FROM events[x > 0 AND x %% 2 == 0];
		PARTITION WITH (k OF a) BEGIN INSERT INTO out SELECT -1 AS q, max(x) AS n FROM a WINDOW TUMBLING_LENGTH(2); END;`, placement, map[bool]string{true: "LOCAL"}[placement == "everywhere"])
	for i, q := range upgradeQueries {
		text += fmt.Sprintf("\nINSERT INTO out SELECT %d AS q, %s AS n FROM %s;", i, q[0], q[1])
	}
	return text
}

// The events are an hour apart, so the time that a test takes closes no window. They come in stages.
const upgradeStages, stageEvents = 4, 5

func upgradeEvents() (values []json.RawMessage) {
	const midnight, hour = 1_599_955_200_000, 3_600_000
	for x := 1; x < upgradeStages*stageEvents; x++ {
		values = append(values, fmt.Appendf(nil, `{"k":"k%d","x":%d,"at":%d}`, x%2, x, midnight+x*hour))
	}
	return append(values, fmt.Appendf(nil, `{"x":0,"at":%d}`, midnight+1000*hour))
}

var upgradeViews = map[string]string{
	"sums":   `FOR d IN facts COLLECT k = d.k AGGREGATE n = SUM(d.x), most = MAX(d.x) RETURN {k, n, most}`,
	"joined": `FOR d IN facts FOR e IN facts FILTER e.x == d.x + 3 RETURN {k: d.k, n: d.x + e.x}`,
}

// streamingUpgrade drives pipelines, subscriptions and materialized queries at one location.
type streamingUpgrade struct {
	t *testing.T
	c *client.Client
}

// begin declares everything, and leaves open windows, a delayed message and one that waits for a retry.
func (u streamingUpgrade) begin() {
	t, ctx := u.t, u.t.Context()
	for _, name := range append([]string{"events", "reminders"}, upgradePlacements...) {
		must(t, u.c.Stream(name).Create(ctx, client.StreamInfo{Retention: "3650d", Local: name == "everywhere"}))
	}
	_, err := u.c.CreateCollection(ctx, client.CollectionSpec{Name: "facts"})
	must(t, err)
	for name, text := range upgradeViews {
		_, err := u.c.CreateCollection(ctx, client.CollectionSpec{Name: name, Materialized: text})
		must(t, err)
	}
	u.deploy()
	u.publish(0)
	u.await(0)
	reminders := u.c.Stream("reminders")
	for _, scope := range []string{"local", client.ScopeGlobal} {
		must(t, reminders.Subscribe(ctx, client.SubscriptionInfo{Name: scope, Scope: scope, Type: "shared"}, ""))
	}
	dueIn := func(text string, d time.Duration) client.StreamMessage {
		return client.StreamMessage{Payload: []byte(text), Due: time.Now().Add(d).UnixMilli()}
	}
	ids, err := reminders.Publish(ctx, dueIn("distant", 9*365*24*time.Hour), dueIn("soon", 5*time.Second), dueIn("failed", 0), dueIn("done", 0))
	must(t, err)
	for _, name := range []string{"local", client.ScopeGlobal} {
		pulled, err := reminders.Pull(ctx, name, 10, 0, time.Minute)
		must(t, err)
		must(t, reminders.Acknowledge(ctx, name, pulled.Lease, ids[3:], ids[2:3]))
	}
}

func (u streamingUpgrade) deploy() {
	for _, placement := range upgradePlacements {
		_, err := u.c.DeployPipelineWith(u.t.Context(), placement, upgradeProgram(placement), client.PipelineOptions{Restart: new(false)})
		must(u.t, err)
	}
}

func (u streamingUpgrade) publish(stage int) {
	var messages []client.StreamMessage
	for _, v := range upgradeEvents()[stage*stageEvents:][:stageEvents] {
		messages = append(messages, client.StreamMessage{Key: "all", Value: v})
		_, err := u.c.Insert(u.t.Context(), "facts", v, writeOptions())
		must(u.t, err)
	}
	_, err := u.c.Stream("events").Publish(u.t.Context(), messages...)
	must(u.t, err)
}

// await waits until the pipelines and the materialized queries have the events of a stage.
func (u streamingUpgrade) await(stage int) {
	for _, name := range upgradePlacements {
		until(u.t, "the pipeline "+name, func() string {
			if p, err := u.c.Pipeline(u.t.Context(), name); p.Events != int64(stage+1)*stageEvents || p.Late+p.Faults > 0 {
				return fmt.Sprintf("%+v, %v", p, err)
			}
			return ""
		})
	}
	for name, text := range upgradeViews {
		rows := func(source string) (list []string) {
			must(u.t, u.c.QueryAll(u.t.Context(), client.Query{Text: "FOR r IN " + source + ` RETURN CONCAT(r.k, " ", r.n, " ", r.most)`}, &list))
			return list
		}
		until(u.t, "the rows of "+name, func() string { return unorderedDifference(rows(name), rows("("+text+")")) })
	}
}

func unorderedDifference(got, want []string) string {
	if got, want = slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want)); !slices.Equal(got, want) {
		return fmt.Sprintf("%v\nwant %v", got, want)
	}
	return ""
}

// checkPipelines compares the rows of all stages with those of a dry run, which stores no state.
func (u streamingUpgrade) checkPipelines() {
	trial, err := u.c.TryPipeline(u.t.Context(), upgradeProgram("origin"), upgradeEvents())
	must(u.t, err)
	var want []string
	for _, row := range trial.Rows {
		if row.Into == "origin" {
			want = append(want, string(row.Value))
		}
	}
	for i := -1; i < len(upgradeQueries); i++ {
		if !strings.Contains(strings.ReplaceAll(fmt.Sprint(want), "}", ","), fmt.Sprintf(`"q":%d,`, i)) {
			u.t.Fatalf("query %d has no row in %v", i, want)
		}
	}
	for _, name := range upgradePlacements {
		until(u.t, "the rows of "+name, func() string {
			messages, _, err := u.c.Stream(name).Read(u.t.Context(), "earliest", 1000, 0)
			must(u.t, err)
			var got []string
			for _, m := range messages {
				got = append(got, string(m.Value))
			}
			return unorderedDifference(got, want)
		})
	}
}

// checkSubscriptions checks that the due, unacknowledged messages are delivered, and that the one due years later remains as backlog.
func (u streamingUpgrade) checkSubscriptions() {
	ctx, reminders := u.t.Context(), u.c.Stream("reminders")
	for _, name := range []string{"local", client.ScopeGlobal} {
		var got []string
		until(u.t, "the subscription "+name, func() string {
			pulled, err := reminders.Pull(ctx, name, 10, 0, time.Second)
			for _, m := range pulled.Messages {
				got = append(got, fmt.Sprint(string(m.Payload), " ", m.Failed))
				must(u.t, reminders.Acknowledge(ctx, name, pulled.Lease, []string{m.ID}, nil))
			}
			return errorText(err) + unorderedDifference(got, []string{"soon 0", "failed 1"})
		})
	}
	if list, err := reminders.Subscriptions(ctx); len(list) != 2 || list[0].Backlog != 1 || list[1].Backlog != 1 {
		u.t.Errorf("subscriptions: %+v, %v", list, err)
	}
}

// TestStreamingGoesOnAfterAnUpgrade checks that pipelines, subscriptions and materialized queries continue on a store that
// recordsRelease wrote. At the full test size it also builds the last release for a rolling upgrade. The sample is written as
// sampleFolder describes, with the name of this test.
func TestStreamingGoesOnAfterAnUpgrade(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	if *sampleFolder != "" {
		writeStreamingSample(t)
		return
	}
	t.Run("sample", func(t *testing.T) {
		folder := t.TempDir()
		unpack(t, filepath.Join("testdata", "sample", "streaming-"+recordsRelease+".tar.gz"), folder)
		_, fra := openSample(t, folder, testport.Take(t, 2))
		u := streamingUpgrade{t, fra}
		for stage := 1; stage < upgradeStages; stage++ {
			u.publish(stage)
			u.deploy()
			u.await(stage)
		}
		u.checkPipelines()
		u.checkSubscriptions()
	})
	if !testsize.Short() {
		t.Run("rolling", upgradeStreamingInTurn)
	}
}

// writeStreamingSample stops the pipelines, because their clocks would otherwise advance by the age of the sample.
func writeStreamingSample(t *testing.T) {
	port := testport.Take(t, 2)
	planet, fra := openSample(t, *sampleFolder, port)
	streamingUpgrade{t, fra}.begin()
	for _, name := range upgradePlacements {
		_, err := fra.With(client.Levels{Durability: 2}).StopPipeline(t.Context(), name)
		must(t, err)
	}
	planet.stop()
}

// upgradeStreamingInTurn upgrades one location in each stage. The pipelines' partitions move to the new version, back to the
// old one, and to the new one again.
func upgradeStreamingInTurn(t *testing.T) {
	m := startRelease(t, previousRelease)
	u := streamingUpgrade{t, at(t, m.port)}
	u.begin()
	for i, owner := range []string{"tok", "fra", "syd"} {
		upgraded := len(m.names) - 1 - i // upgrade the anchor (the membership coordinator) last
		m.processes[upgraded].stop()
		m.launch(upgraded)
		m.processes[upgraded].waitReady()
		for _, name := range []string{"origin", "key", "one"} {
			_, err := u.c.MovePipeline(t.Context(), name, owner)
			must(t, err)
			until(t, "the move of "+name, func() string {
				if p, err := u.c.Pipeline(t.Context(), name); err != nil || slices.ContainsFunc(p.Slices, func(s client.SubscriptionSlice) bool { return s.Home != owner }) {
					return fmt.Sprint(p.Slices, err)
				}
				return ""
			})
		}
		u.publish(i + 1)
		u.await(i + 1)
	}
	u.checkPipelines()
	u.checkSubscriptions()
	m.sameDigests()
}
