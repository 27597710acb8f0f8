package trigger

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/value"
)

const (
	logInterval       = time.Second
	metricInterval    = 10 * time.Second
	maxLinesPerReport = 1000
)

// reportTasks returns the tasks that publish the logs and metrics of users' server-side functions to two streams. A user opts in
// to each by creating its stream.
//
// A runner for a region (a geo-partition, such as the rows that must stay in the EU) publishes neither: log lines may contain personal
// data, and a request to erase a person's data would miss them.
func (r *runner) reportTasks() (tasks []compute.Task) {
	add := func(name string, interval time.Duration, pending func() ([]consumer.Message, func())) {
		if _, exists := r.env.Fabric.Collection(name); !exists || r.inRegion() {
			return
		}
		tasks = append(tasks, compute.Task{Name: "reports to " + name, Run: func(ctx context.Context, clearFailure func()) error {
			for {
				messages, done := pending()
				if len(messages) > 0 {
					if err := r.env.DB.Publish(ctx, name, messages); err != nil {
						return err
					}
				}
				done()
				clearFailure()
				if err := env.Sleep(ctx, r.env.Clock, interval); err != nil {
					return err
				}
			}
		}})
	}
	add(stream.LogStream, logInterval, r.logReports)
	add(stream.MetricStream, metricInterval, r.metricReports)
	return tasks
}

// logReports returns the next unpublished lines. done marks them as published, so skipping it after a failure offers them again.
func (r *runner) logReports() (messages []consumer.Message, done func()) {
	lines, done := r.log.pendingLines(maxLinesPerReport)
	for _, l := range lines {
		messages = append(messages, r.report(l.Function, value.Member{Name: "at", Value: value.Int(l.At)}, value.Member{Name: "version", Value: value.String(l.Version)},
			value.Member{Name: "level", Value: value.String(l.Level)}, value.Member{Name: "text", Value: value.String(l.Text)}))
	}
	return messages, done
}

func (r *runner) metricReports() (messages []consumer.Message, done func()) {
	growth, done := r.log.pendingCounts()
	for name, n := range growth {
		messages = append(messages, r.report(name, value.Member{Name: "calls", Value: value.Int(int64(n.Calls))},
			value.Member{Name: "failed", Value: value.Int(int64(n.Failed))}, value.Member{Name: "refused", Value: value.Int(int64(n.Refused))},
			value.Member{Name: "ms", Value: value.Float(float64(n.Time.Microseconds()) / 1000)}))
	}
	return messages, done
}

// report returns a message about a function at this location.
func (r *runner) report(function string, content ...value.Member) consumer.Message {
	content = append(content, value.Member{Name: "function", Value: value.String(function)}, value.Member{Name: "location", Value: value.String(r.env.Location)})
	return consumer.Message{Key: function, Value: value.Object(content...)}
}
