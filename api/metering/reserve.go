package metering

// withoutReserve returns a limit less its last quarter. Callers without a limit of their own, such as the visitors of static files,
// may not use that reserve, so that they cannot lock out the tenant's other callers.
func withoutReserve(limit int64) int64 { return limit - limit/4 }

// CheckReserve fails with *LimitError if a tenant has used all but the reserve of its request, processor or egress limit. It records no usage.
func (m *Meter) CheckReserve(name string) error {
	t := m.enter(name)
	defer t.inProgress.Add(-1)
	l := t.limits()
	if l == nil {
		return nil
	}
	return t.checkLimits(Reads, m.Now(), &Limits{RequestsPerMinute: withoutReserve(l.RequestsPerMinute),
		ProcessorPerMinute: withoutReserve(l.ProcessorPerMinute), EgressPerDay: withoutReserve(l.EgressPerDay)})
}

// CheckEgressReserve fails with *LimitError if the tenant has used all but the reserve of its egress limit.
func (t *Tenant) CheckEgressReserve() error {
	l := t.limits()
	if l == nil {
		return nil
	}
	return t.checkLimits(Reads, t.meter.Now(), &Limits{EgressPerDay: withoutReserve(l.EgressPerDay)})
}
