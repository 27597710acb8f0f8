package node

import "time"

// ConfigKey documents one key of the configuration file.
type ConfigKey struct {
	// Path is the key with its parents, joined by dots.
	Path string
	// Kind is text, list, map, bool, number, integer, size or duration.
	Kind string
	// Default as one would write it; empty where there is none.
	Default string
	// Text says what the key does, in one sentence or two.
	Text string

	place func(*Config) any // pointer to the member
}

// Environment is the variable that overrides the key.
func (k ConfigKey) Environment() string { return environmentOf(k.Path) }

// ConfigKeys lists every key in the order of the documentation.
func ConfigKeys() []ConfigKey {
	var all []ConfigKey
	for _, part := range [][]ConfigKey{locationKeys(), httpKeys(), meshKeys(), machineKeys(), backupKeys(), signInKeys(), signUpKeys(), limitKeys(), tenantKeys(), queryKeys(), functionKeys(), logKeys(), tracingKeys()} {
		all = append(all, part...)
	}
	return all
}

func locationKeys() []ConfigKey {
	return []ConfigKey{
		{"location.name", "text", "", "Name of the location, unique on the planet: a letter, then up to 30 lower-case letters, digits and hyphens.",
			func(c *Config) any { return &c.Location.Name }},
		{"location.latitude", "number", "0", "Degrees north, -90 to 90.",
			func(c *Config) any { return &c.Location.Latitude }},
		{"location.longitude", "number", "0", "Degrees east, -180 to 180.",
			func(c *Config) any { return &c.Location.Longitude }},
		{"location.city", "text", "", "City, shown to clients.",
			func(c *Config) any { return &c.Location.City }},
		{"location.country", "text", "", "Two-letter country code, shown to clients.",
			func(c *Config) any { return &c.Location.Country }},
		{"data", "text", "", "Folder that keeps all data of the location. It belongs to one process at a time and to no other location.",
			func(c *Config) any { return &c.Data }},
		{"encryption.key-file", "text", "", "File with the keys that the data on disk is encrypted with, the present one first; see [encryption](../operate/encryption.md). Without it data is in plain text.",
			func(c *Config) any { return &c.Encryption.KeyFile }},
		{"encryption.key", "text", "", "The keys themselves, with commas between, in the place of `encryption.key-file`.",
			func(c *Config) any { return &c.Encryption.Key }},
		{"root-key", "text", "", "API key of the user root, TENANT.KEYID.SECRET. Needed at the first start where `mesh.create` is true; take it out afterwards. If you lose the key, set a new one of the same tenant and restart with `mesh.create`: the new key is then valid. A key that was removed through the API stays invalid.",
			func(c *Config) any { return &c.RootKey }},
		{"root-password", "text", "", "Password of the user root. Each start with `mesh.create` sets it, also over one that was set through the API; without `mesh.create` it has no effect. Removing the setting keeps the password. Until root has one, it can only use the key.",
			func(c *Config) any { return &c.RootPassword }},
	}
}

func httpKeys() []ConfigKey {
	return []ConfigKey{
		{"http.listen", "text", "127.0.0.1:8400", "Address for clients: plain HTTP, or, when certificates are given, HTTPS alone.",
			func(c *Config) any { return &c.HTTP.Listen }},
		{"http.url", "text", "", "Address that other people's clients are told, for example https://fra.example.org. Without it `http.fallback-url`, or else the listen address.",
			func(c *Config) any { return &c.HTTP.URL }},
		{"http.fallback-url", "text", "", "Address that clients are told without `http.url`, with https if there is a certificate. Sign-in and sign-up do not use it.",
			func(c *Config) any { return &c.HTTP.FallbackURL }},
		{"http.hosts", "list", "", "Host names that clients may use besides that of `http.url`, localhost, IP addresses and `api-` in front of these. All others are refused with 421.",
			func(c *Config) any { return &c.HTTP.Hosts }},
		{"http.site-domain", "text", "", "A domain below which the static files of each fabric have an origin of their own, `FABRIC--TENANT.DOMAIN`. Use it for nothing else.",
			func(c *Config) any { return &c.HTTP.SiteDomain }},
		{"http.multiplex", "bool", "true", "Lets clients send concurrent small requests over one connection. Turn it off if a proxy must see each request.",
			func(c *Config) any { return &c.HTTP.Multiplex }},
		{"http.tls.cert", "text", "", "PEM file with the certificate chain for clients. It is read again when it changes, as are all files of certificates.",
			func(c *Config) any { return &c.HTTP.TLS.Cert }},
		{"http.tls.key", "text", "", "PEM file with the private key of `http.tls.cert`.",
			func(c *Config) any { return &c.HTTP.TLS.Key }},
		{"mqtt.listen", "text", "", "Another address for clients, for example 0.0.0.0:1883. Devices can speak [MQTT](../streams/mqtt.md) at `http.listen` as well; this is for those that want a port of their own.",
			func(c *Config) any { return &c.MQTT.Listen }},
		{"mqtt.authorities", "map", "", "Authorities of the [client certificates](../streams/devices.md#client-certificates) that devices sign in with, as `{NAME: {ca, crl, tenant, fabric, roles, attributes, from-certificate}}`.",
			func(c *Config) any { return &c.MQTT.Authorities }},
		{"redis.listen", "text", "", "An address for clients of Redis, for example 0.0.0.0:6379. With `http.tls` it serves only TLS. Client libraries can connect to `http.listen` as well; inline commands work only here.",
			func(c *Config) any { return &c.Redis.Listen }},
	}
}

func meshKeys() []ConfigKey {
	return []ConfigKey{
		{"mesh.listen", "text", "127.0.0.1:8500", "Address for other locations.",
			func(c *Config) any { return &c.Mesh.Listen }},
		{"mesh.advertise", "text", "", "Address under which other locations reach this one. Without it the listen address.",
			func(c *Config) any { return &c.Mesh.Advertise }},
		{"mesh.key", "text", "", "Shared secret of all locations of the planet, at least 16 bytes. Either this or `mesh.tls`.",
			func(c *Config) any { return &c.Mesh.Key }},
		{"mesh.tls.ca", "text", "", "PEM file with the authorities that sign the locations' certificates.",
			func(c *Config) any { return &c.Mesh.TLS.CA }},
		{"mesh.tls.cert", "text", "", "PEM file with this location's certificate for the mesh.",
			func(c *Config) any { return &c.Mesh.TLS.Cert }},
		{"mesh.tls.key", "text", "", "PEM file with the private key of `mesh.tls.cert`.",
			func(c *Config) any { return &c.Mesh.TLS.Key }},
		{"mesh.create", "bool", "false", "True at exactly one location: it creates the planet if the data folder is empty. Replace it by `mesh.join` once another location has joined.",
			func(c *Config) any { return &c.Mesh.Create }},
		{"mesh.create-until", "text", "", "Last day (UTC) on which `mesh.create` may create a planet, such as 2026-01-31. A later start on an empty data folder fails. Without it there is no such day.",
			func(c *Config) any { return &c.Mesh.CreateUntil }},
		{"mesh.marker", "text", "", "File that the location creates once its planet has another member. While it exists, `mesh.create` creates no planet. Put it on another disk than the data folder.",
			func(c *Config) any { return &c.Mesh.Marker }},
		{"mesh.join", "list", "", "Mesh addresses of locations to join through; one that answers is enough. Tried again until one does.",
			func(c *Config) any { return &c.Mesh.Join }},
	}
}

func sizeKey(path, value, text string, place func(*LimitsConfig) *int64) ConfigKey {
	return ConfigKey{"limits." + path, "size", value, text, func(c *Config) any { return (*byteSize)(place(&c.Limits)) }}
}

func countKey(path, value, text string, place func(*LimitsConfig) *int64) ConfigKey {
	return ConfigKey{"limits." + path, "integer", value, text, func(c *Config) any { return place(&c.Limits) }}
}

func durationKey(path, value, text string, place func(*LimitsConfig) *time.Duration) ConfigKey {
	return ConfigKey{"limits." + path, "duration", value, text, func(c *Config) any { return place(&c.Limits) }}
}

func queryKeys() []ConfigKey {
	return []ConfigKey{
		sizeKey("query.memory", "256MiB", "Memory that one query may hold; one that asks for less gets less.", func(l *LimitsConfig) *int64 { return &l.Query.Memory }),
		sizeKey("query.spill", "32GiB", "Disk space for the sorts, groups, joins and results of a tenant's queries that do not fit into memory; 0 makes such queries fail.", func(l *LimitsConfig) *int64 { return &l.Query.Spill }),
		durationKey("query.time", "100s", "How long a query may run whose request has no deadline.", func(l *LimitsConfig) *time.Duration { return &l.Query.Time }),
		durationKey("query.time-most", "1h", "How long any query may run.", func(l *LimitsConfig) *time.Duration { return &l.Query.TimeMost }),
		countKey("query.running", "256", "Most queries that run at once; others wait.", func(l *LimitsConfig) *int64 { return &l.Query.Running }),
		countKey("query.waiting", "1024", "Most queries that wait; beyond it clients get 503 and try again.", func(l *LimitsConfig) *int64 { return &l.Query.Waiting }),
		countKey("query.plans", "1024", "Most plans that are kept for queries that come again.", func(l *LimitsConfig) *int64 { return &l.Query.Plans }),
		durationKey("query.slow", "10s", "A query that takes longer is listed as slow.", func(l *LimitsConfig) *time.Duration { return &l.Query.Slow }),
		countKey("query.cursors", "1000", "Most cursors of a tenant that wait to be read.", func(l *LimitsConfig) *int64 { return &l.Query.Cursors }),
		sizeKey("query.cursor-memory", "1GiB", "Memory that the cursors of a tenant may hold.", func(l *LimitsConfig) *int64 { return &l.Query.CursorMemory }),
		durationKey("query.cursor-time", "1h", "How long a cursor may wait for its reader, whatever its ttl; without a ttl it is 30s.", func(l *LimitsConfig) *time.Duration { return &l.Query.CursorTime }),
		sizeKey("query.batch", "16MiB", "Size at which a batch of a cursor ends, whatever its batchSize.", func(l *LimitsConfig) *int64 { return &l.Query.Batch }),
		countKey("transaction.open", "64", "Most interactive transactions of a tenant at once.", func(l *LimitsConfig) *int64 { return &l.Transaction.Open }),
		durationKey("transaction.idle", "60s", "After how long without a request a transaction is rolled back.", func(l *LimitsConfig) *time.Duration { return &l.Transaction.Idle }),
		durationKey("transaction.time", "1h", "After how long a transaction is rolled back, however busy it is.", func(l *LimitsConfig) *time.Duration { return &l.Transaction.Time }),
		sizeKey("transaction.size", "128MiB", "Memory that a transaction may take, at most 128MiB; one that asks for less gets less.", func(l *LimitsConfig) *int64 { return &l.Transaction.Size }),
		countKey("job.kept", "100", "Most requests of a tenant in the background, with their answers.", func(l *LimitsConfig) *int64 { return &l.Job.Kept }),
		sizeKey("job.size", "8MiB", "Largest answer that is kept for a request in the background.", func(l *LimitsConfig) *int64 { return &l.Job.Size }),
		sizeKey("job.memory", "256MiB", "Memory that the requests of a tenant in the background may hold, with their answers.", func(l *LimitsConfig) *int64 { return &l.Job.Memory }),
		durationKey("job.time", "10m", "How long the answer is kept.", func(l *LimitsConfig) *time.Duration { return &l.Job.Time }),
	}
}

func limitKeys() []ConfigKey {
	return []ConfigKey{
		sizeKey("document", "4MiB", "Largest document, at most 16MiB.", func(l *LimitsConfig) *int64 { return &l.Document }),
		sizeKey("body", "64MiB", "Largest request body, at least 64MiB.", func(l *LimitsConfig) *int64 { return &l.Body }),
		sizeKey("file", "256MiB", "Largest file of a document.", func(l *LimitsConfig) *int64 { return &l.File }),
		sizeKey("import", "16GiB", "Most bytes of the files that one tenant uploads to POST /import at a time, and that one of them expands to.", func(l *LimitsConfig) *int64 { return &l.Import }),
		countKey("batch", "100000", "Most documents in one request, at least 10000.", func(l *LimitsConfig) *int64 { return &l.Batch }),
		sizeKey("truncate", "256MiB", "Largest collection that is truncated in one step if that cannot be deferred, at most 1GiB; larger ones take many transactions.", func(l *LimitsConfig) *int64 { return &l.Truncate }),
		countKey("connections", "10000", "Most connections of clients at once.", func(l *LimitsConfig) *int64 { return &l.Connections }),
		countKey("queue", "4096", "Most commits that may wait in one fabric; beyond it clients get 503 and try again.", func(l *LimitsConfig) *int64 { return &l.Queue }),
		durationKey("history-age", "24h", "How long change feeds can go back.", func(l *LimitsConfig) *time.Duration { return &l.HistoryAge }),
		sizeKey("history-size", "1GiB", "How much log is kept for change feeds beyond what replication needs.", func(l *LimitsConfig) *int64 { return &l.HistorySize }),
		durationKey("audit-age", "2160h", "How long entries of the [audit log](../operate/security.md#the-audit-log) are kept.", func(l *LimitsConfig) *time.Duration { return &l.AuditAge }),
		sizeKey("cache", "256MiB", "Memory for caching what is on disk. Memtables take up to three quarters of it.", func(l *LimitsConfig) *int64 { return &l.Cache }),
		sizeKey("state-cache", "64MiB", "Memory for caching the state of pipelines, subscriptions and incremental queries.", func(l *LimitsConfig) *int64 { return &l.StateCache }),
		sizeKey("search-cache", "256MiB", "Memory for caching inverted and vector indexes.", func(l *LimitsConfig) *int64 { return &l.SearchCache }),
		sizeKey("record-cache", "128MiB", "Memory for caching documents that were read by key or through an index.", func(l *LimitsConfig) *int64 { return &l.RecordCache }),
		sizeKey("state-size", "10GiB", "Most state of one slice of a pipeline; beyond it, events that need new state are faults.", func(l *LimitsConfig) *int64 { return &l.StateSize }),
		sizeKey("memtable", "64MiB", "Memory that collects writes before they go to sorted files.", func(l *LimitsConfig) *int64 { return &l.Memtable }),
		sizeKey("disk-reserve", "256MiB", "Free disk space below which writes are refused.", func(l *LimitsConfig) *int64 { return &l.DiskReserve }),
		durationKey("clock-offset", "2s", "How far this location's clock may be from the others before it stops taking writes.", func(l *LimitsConfig) *time.Duration { return &l.ClockOffset }),
	}
}

// tenantKeys are the limits of each tenant at the location.
func tenantKeys() []ConfigKey {
	return []ConfigKey{
		sizeKey("tenant.stored-bytes", "0", "What a tenant may store here; beyond it it can read and remove. 0 for no limit, as in all of limits.tenant.", func(l *LimitsConfig) *int64 { return &l.Tenant.StoredBytes }),
		countKey("tenant.requests-per-minute", "0", "Requests of a tenant in a minute; beyond it clients get 429 and the time to wait.", func(l *LimitsConfig) *int64 { return &l.Tenant.RequestsPerMinute }),
		countKey("tenant.processor-per-minute", "0", "Milliseconds of processor time of a tenant in a minute.", func(l *LimitsConfig) *int64 { return &l.Tenant.ProcessorPerMinute }),
		countKey("tenant.streams", "0", "Change feeds and other streams of a tenant that are open at once.", func(l *LimitsConfig) *int64 { return &l.Tenant.Streams }),
		countKey("tenant.fabrics", "0", "Fabrics of a tenant, besides _system.", func(l *LimitsConfig) *int64 { return &l.Tenant.Fabrics }),
		countKey("tenant.collections", "0", "Collections of a fabric.", func(l *LimitsConfig) *int64 { return &l.Tenant.Collections }),
		sizeKey("tenant.egress-per-day", "0", "Bytes of answers to a tenant in a day.", func(l *LimitsConfig) *int64 { return &l.Tenant.EgressPerDay }),
	}
}

func logKeys() []ConfigKey {
	return []ConfigKey{
		{"log.level", "text", "info", "The least level that is logged: debug, info, warn or error.",
			func(c *Config) any { return &c.Log.Level }},
		{"log.format", "text", "text", "Form of a log line: text or json.",
			func(c *Config) any { return &c.Log.Format }},
	}
}
