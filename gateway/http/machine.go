package http

import (
	"bytes"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/tenants"
	"github.com/selvedge-db/selvedge/value"
)

// These handlers are about the server itself: its limits, version, locations, health, metrics and backups. q.plain sends a JSON value as it
// is, while q.ok and q.result add the API's envelope {error, code}.

func (q *request) listLimits() error {
	return q.result(http.StatusOK, each(q.server.service.LimitInfos(), func(l *api.LimitInfo) value.Value {
		return value.Object(str("name", l.Name), float("value", l.Value), str("unit", l.Unit), str("text", l.Text))
	}))
}

func (q *request) getVersion() error {
	details, err := q.query.flag("details", false)
	if err != nil {
		return err
	}
	out := []value.Member{str("server", api.ServerName), str("version", q.server.service.Version()), str("license", "apache-2.0")}
	if details {
		out = append(out, member("details", value.Object(str("product", "selvedge"), str("location", q.server.region[0])))) // region[0] is this location's name
	}
	return q.plain(http.StatusOK, value.Object(out...))
}

// getEngine, getTime, getStatus, getAvailability and getRole answer the server probes that ArangoDB drivers send.
func (q *request) getEngine() error {
	return q.plain(http.StatusOK, value.Object(str("name", "selvedge"), member("supports", value.Object(
		member("dfdb", value.Bool(false)), member("indexes", textArray([]string{"primary", "edge", "persistent", "hash", "skiplist", "ttl", "geo", "fulltext", "inverted", "vector"}))))))
}

func (q *request) getTime() error {
	return q.ok(http.StatusOK, member("time", value.Float(float64(q.server.service.Now())/1000)))
}

func (q *request) getStatus() error {
	service := q.server.service
	writes := service.Health().ReadOnly == ""
	return q.plain(http.StatusOK, value.Object(str("server", api.ServerName), str("license", "apache-2.0"), str("version", service.Version()),
		str("mode", "server"), str("operationMode", "server"), member("serverInfo", value.Object(member("maintenance", value.Bool(false)),
			str("role", "SINGLE"), member("readOnly", value.Bool(!writes)), member("writeOpsEnabled", value.Bool(writes))))))
}

func (q *request) getAvailability() error {
	mode := "default"
	if q.server.service.Health().ReadOnly != "" {
		mode = "readonly"
	}
	return q.ok(http.StatusOK, str("mode", mode))
}

func (q *request) getRole() error { return q.ok(http.StatusOK, str("role", "SINGLE")) }

func (q *request) listDatacenters() error { return q.plain(http.StatusOK, q.datacentersValue()) }

func (q *request) getLocalDatacenter() error {
	l := q.server.service.Local()
	return q.plain(http.StatusOK, q.datacenterValue(&l))
}

func (q *request) getDatacenter() error {
	l, err := q.server.service.Location(q.path.at(1))
	if err != nil {
		return err
	}
	return q.plain(http.StatusOK, q.datacenterValue(&l))
}

func (q *request) getTenantDatacenters() error {
	tenant := q.path.at(2)
	if q.call.Identity.Admin() {
		if _, err := tenants.Of(q.server.service).Get(q.ctx, &q.call, tenant); err != nil {
			return err
		}
	} else if tenant != q.call.Tenant {
		return api.Fail(api.Forbidden, "the credential does not belong to tenant %s", quote(tenant))
	}
	return q.plain(http.StatusOK, value.Array(value.Object(str("tenant", tenant), member("dcInfo", q.datacentersValue()))))
}

// setSpotDatacenter always fails with NotAvailable. This server also implements the API of another database service, whose clients call this
// to choose a single writing ("spot") location.
func (q *request) setSpotDatacenter() error {
	return later("there are no spot locations: declare a strong collection to give its documents one writing location")
}

func (q *request) datacentersValue() value.Value {
	return each(q.server.service.Locations(), q.datacenterValue)
}

// datacenterValue describes a location for the clients of the service whose API this server also implements, which call it a data centre.
// Their WebSockets connect to "api-" + tags.url, so tags.url is a host without that prefix and without a scheme.
// api-127.0.0.1 is not a usable host, so a caller that connected to localhost gets that name in place of loopback addresses.
func (q *request) datacenterValue(l *api.Location) value.Value {
	host := l.URL
	if i := strings.Index(host, "://"); i >= 0 {
		host = host[i+3:]
	}
	requestHost, prefixed := strings.CutPrefix(q.hr.Host, "api-")
	if requestName, _, _ := strings.Cut(requestHost, ":"); plainHost(requestName) == "localhost" {
		for _, address := range []string{"127.0.0.1:", "[::1]:"} {
			if port, ok := strings.CutPrefix(host, address); ok {
				host = "localhost:" + port
			}
		}
	}
	if prefixed && l.Local {
		host = requestHost
	}
	status := int64(0)
	if l.State == "up" {
		status = 1
	}
	return value.Object(str("_key", l.Name), str("name", l.Name), str("host", host), member("local", value.Bool(l.Local)),
		member("spot_region", value.Bool(false)), member("status", value.Int(status)),
		member("tags", value.Object(str("api", "api-"+host), str("url", host), str("city", l.City), str("countrycode", l.Country),
			str("countryname", l.CountryName), float("latitude", l.Latitude), float("longitude", l.Longitude))),
		member("locationInfo", value.Object(str("city", l.City), str("countrycode", l.Country), str("countryname", l.CountryName),
			float("latitude", l.Latitude), float("longitude", l.Longitude), str("url", host))))
}

func (q *request) getLive() error {
	h := q.server.service.Health()
	return q.sendHealth(&h, h.Live)
}

func (q *request) getReady() error {
	h := q.server.service.Health()
	return q.sendHealth(&h, h.Ready)
}

func (q *request) sendHealth(h *api.Health, healthy bool) error {
	status := http.StatusOK
	if !healthy {
		status = http.StatusServiceUnavailable
	}
	reasons := h.Reasons
	if reasons == nil {
		reasons = []string{}
	}
	body := value.Object(member("live", value.Bool(h.Live)), member("ready", value.Bool(h.Ready)), member("reasons", textArray(reasons)), str("readOnly", h.ReadOnly))
	if h.TestDisk != "" {
		body = body.With("testDisk", value.String(h.TestDisk))
	}
	return q.plain(status, withHealthWarnings(body, h))
}

func withHealthWarnings(body value.Value, h *api.Health) value.Value {
	if len(h.Warnings) == 0 {
		return body
	}
	return body.With("warnings", textArray(h.Warnings))
}

// getMetrics answers with the Prometheus metrics of the location and of the fabrics that the caller may see.
func (q *request) getMetrics() error {
	viewer := &q.call
	if id := q.call.Identity; id.Monitor { // a monitoring credential sees the same metrics as its tenant's root user
		viewer = &api.Call{Identity: id.TenantRoot(), Tenant: id.Tenant}
	}
	fabrics, all, err := q.server.service.FabricsSeen(q.ctx, viewer) // all is true unless the caller is limited to some fabrics
	if err != nil {
		return err
	}
	if flush := q.server.service.FlushFollowers; flush != nil {
		flush() // fetches the counters that the location's other machines have not reported yet
	}
	q.headers() // the CORS headers let the console of another location read the metrics
	q.status = http.StatusOK
	if !all {
		return q.sendMetricsOf(fabrics)
	}
	q.server.scraper.handler(viewer, viewer.Identity.Admin()).ServeHTTP(q.w, q.hr)
	return nil
}

// sendMetricsOf answers with the metrics of the location and of the given fabrics only.
func (q *request) sendMetricsOf(fabrics []string) error {
	plain := q.hr.Clone(q.ctx)
	plain.Header = http.Header{} // without Accept the format is text, with one sample per line
	recorded := &recorder{header: q.w.Header(), limit: math.MaxInt64}
	q.server.scraper.handler(&q.call, false).ServeHTTP(recorded, plain)
	q.out = q.out[:0]
	for line := range bytes.Lines(recorded.body) {
		if _, label, found := bytes.Cut(line, []byte(`fabric="`)); found {
			if name, _, _ := bytes.Cut(label, []byte{'"'}); !slices.Contains(fabrics, string(name)) {
				continue
			}
		}
		q.out = append(q.out, line...)
	}
	q.w.WriteHeader(recorded.status)
	_, _ = q.w.Write(q.out) // a write fails only if the client has left
	return nil
}

func (q *request) backUp() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	folder := f.want("path")
	if f.err != nil {
		return f.err
	}
	if err := q.server.service.Backup(q.ctx, &q.call, folder); err != nil {
		return err
	}
	return q.ok(http.StatusOK, str("path", folder))
}
