package lease

import "sync"

// Memory tracks, per tenant, the bytes held by one kind of leased item, such as cursors. It is safe for concurrent use.
type Memory struct {
	mu    sync.Mutex
	Limit int64 // in bytes per tenant; set before the first use
	bytes map[string]int64
}

// Take adds bytes to a tenant's count, or returns false if that would exceed Limit. It always succeeds if force is set or the count is 0.
func (m *Memory) Take(tenant string, bytes int64, force bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if have := m.bytes[tenant]; have > 0 && have+bytes > m.Limit && !force {
		return false
	}
	if m.bytes == nil {
		m.bytes = map[string]int64{}
	}
	m.bytes[tenant] += bytes
	return true
}

// Release undoes Take.
func (m *Memory) Release(tenant string, bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.bytes[tenant] -= bytes; m.bytes[tenant] <= 0 {
		delete(m.bytes, tenant)
	}
}

// Of returns the bytes of a tenant.
func (m *Memory) Of(tenant string) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.bytes[tenant]
}

// Total returns the bytes of all tenants.
func (m *Memory) Total() (n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, bytes := range m.bytes {
		n += bytes
	}
	return n
}
