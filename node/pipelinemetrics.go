package node

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/selvedge-db/selvedge/api"
)

// collectPipelines sends the metrics of those pipelines of a fabric that the caller may read.
func (c fabricCollector) collectPipelines(to chan<- prometheus.Metric, h *hosted, tenant string, labels prometheus.Labels) {
	if !h.fabric.Here() {
		return
	}
	pipelines := api.PipelinesOf(c.node.web.service)
	list := pipelines.ListForMetrics
	if c.allTenants {
		list = pipelines.List
	}
	all, err := list(c.node.ctx, &api.Call{Identity: c.caller, Tenant: tenant, FabricName: h.reg.Name, Fabric: h.fabric})
	if err != nil {
		c.node.log.Warn("the metrics of pipelines are left out", "fabric", h.reg.Name, "error", err)
	}
	for i := range all {
		for _, s := range pipelineSamples(&all[i]) {
			desc := prometheus.NewDesc(s.name, s.help, []string{"fabric", "pipeline"}, labels)
			metric, err := prometheus.NewConstMetric(desc, s.kind, s.value, h.reg.Name, all[i].Name)
			if err != nil {
				metric = prometheus.NewInvalidMetric(desc, err)
			}
			to <- metric
		}
	}
}

type pipelineSample struct {
	name  string
	kind  prometheus.ValueType
	value float64
	help  string
}

func pipelineSamples(p *api.PipelineInfo) []pipelineSample {
	const counter, gauge = prometheus.CounterValue, prometheus.GaugeValue
	blocked := func(part api.PartitionInfo) bool { return part.Backlog > 0 && part.BlockedReason != "" }
	stalled := 0.0
	if p.Active && (p.BlockedReason != "" || slices.ContainsFunc(p.Partitions, blocked)) {
		stalled = 1
	}
	return []pipelineSample{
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
