package node

import (
	"context"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/pipelines"
)

// collectPipelines sends the metrics of the fabric's pipelines (stream processing jobs), if the caller may list them.
func (s fabricScrape) collectPipelines(ctx context.Context) error {
	if !s.call.Rights.AllowsOperation("listPipelines") {
		return nil
	}
	all, err := pipelines.Of(s.service).List(ctx, s.call)
	for i := range all {
		s.send(prometheus.Labels{"pipeline": all[i].Name}, pipelineSamples(&all[i])...)
	}
	return err
}

// pipelineSamples returns the metrics of one pipeline. In the help texts, slices are its input partitions, and faults are dead letters.
func pipelineSamples(p *pipelines.Info) []metricSample {
	const counter, gauge = prometheus.CounterValue, prometheus.GaugeValue
	blocked := func(part api.PartitionInfo) bool { return part.Backlog > 0 && part.BlockedReason != "" }
	stalled := 0.0
	if p.Active && (p.BlockedReason != "" || slices.ContainsFunc(p.Partitions, blocked)) {
		stalled = 1
	}
	return []metricSample{
		{"selvedge_pipeline_backlog_messages", gauge, float64(p.Backlog), "Messages in the inputs of a pipeline that it has not processed."},
		{"selvedge_pipeline_events_total", counter, float64(p.Counts.Events), "Events that a pipeline has processed since it was created."},
		{"selvedge_pipeline_fault_messages", gauge, float64(p.FaultMessages), "Messages in the fault stream of a pipeline, including failures of sinks; 0 if the caller may not read it."},
		{"selvedge_pipeline_faults_total", counter, float64(p.Counts.Faults), "Events and rows that a pipeline could not process since it was created."},
		{"selvedge_pipeline_late_events_total", counter, float64(p.Counts.Late), "Late events of a pipeline since it was created."},
		{"selvedge_pipeline_rows_total", counter, float64(p.Counts.Rows), "Rows that a pipeline has produced since it was created."},
		{"selvedge_pipeline_stalled", gauge, stalled, "1 while an error or an unreachable location keeps a pipeline from processing messages, otherwise 0."},
		{"selvedge_pipeline_state_bytes", gauge, float64(p.State.Bytes), "Size of the state of a pipeline, before compression."},
		{"selvedge_pipeline_watermark_seconds", gauge, float64(p.State.Watermark) / 1000, "Lowest watermark of the slices of a pipeline, in Unix seconds; 0 for none."},
	}
}
