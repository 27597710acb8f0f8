package pipelinerunner_test

import (
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/edition"
)

var (
	programBlock = regexp.MustCompile("(?s)```sql\n(.*?)```")
	programName  = regexp.MustCompile(`@App:name\('.*?'\)`)
	exampleHost  = regexp.MustCompile(`[^']*\.example\.org(:\d+)?`)
)

// asDeployed returns a program of a guide as the pipeline p, with the defaults of the edition that the guides teach.
func asDeployed(program string) string {
	return pipelines.WithDefaults(programName.ReplaceAllString(program, "@App:name('p')"), edition.Latest)
}

// TestProgramsOfGuides deploys each program without a file name in some guides as the pipeline p, with local test servers in place of the example hosts.
func TestProgramsOfGuides(t *testing.T) {
	t.Parallel()
	for page, tests := range map[string][]func(t *testing.T, program string){
		"kafka.md":     {runLargeOrders, runReadings},
		"calls.md":     {runTowns, runInitials},
		"joins.md":     {runOuterJoin},
		"locations.md": {runProvisionalRevenue},
	} {
		text, err := os.ReadFile("../../docs/pipelines/" + page)
		programs := programBlock.FindAllStringSubmatch(string(text), -1)
		if err != nil || len(programs) != len(tests) {
			t.Fatalf("%s has %d programs and %d tests: %v", page, len(programs), len(tests), err)
		}
		for i, test := range tests {
			t.Run(page, func(t *testing.T) {
				t.Parallel()
				test(t, asDeployed(programs[i][1]))
			})
		}
	}
}

func runLargeOrders(t *testing.T, program string) {
	b, l := newBroker(t), newNetworkedLocation(t, loopback)
	b.produce(0, `{"customer":"ann","amount":20}`, `{"customer":"bob","amount":2000}`)
	l.deploy(strings.NewReplacer("'orders'", "'in'", "'large-orders'", "'out'").Replace(exampleHost.ReplaceAllString(program, b.ListenAddrs()[0])))
	b.wantKeys("bob")
}

func runReadings(t *testing.T, program string) {
	server := httptest.NewTLSServer(nil) // for its certificate
	server.Close()
	login := scram.Auth{User: "edge", Pass: "a long password"}
	b := newBroker(t, kfake.SeedTopics(1, "readings"), kfake.TLS(&tls.Config{Certificates: server.TLS.Certificates}), kfake.EnableSASL(),
		kfake.Superuser("SCRAM-SHA-512", login.User, login.Pass))
	producer := b.connect(kgo.DialTLSConfig(server.Client().Transport.(*http.Transport).TLSClientConfig), kgo.SASL(login.AsSha512Mechanism()))
	start := time.Now().Add(-time.Hour).Truncate(time.Minute)
	for i, second := range []time.Duration{0, 30, 62} {
		r := &kgo.Record{Topic: "readings", Key: []byte("press"), Timestamp: start.Add(second * time.Second), Value: fmt.Appendf(nil, `{"celsius":%d}`, 20+2*i)}
		b.check(producer.ProduceSync(t.Context(), r).FirstErr())
	}
	l, ca := newNetworkedLocation(t, loopback), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	for name, text := range map[string]string{"kafka": login.Pass, "ca": string(ca)} {
		l.check(functions.Of(l.service).SetSecret(t.Context(), l.rootCall(), name, text))
	}
	l.deploy(strings.Replace(exampleHost.ReplaceAllString(program, b.ListenAddrs()[0]), "sasl.username", "ssl.ca.secret = 'ca', sasl.username", 1))
	l.await(func() (any, bool) {
		l.fabric.SetWatermark(clock.TimeOf(time.Now().UnixMilli() - 1))
		got := l.messages("means")
		return got, len(got) > 0 && got[0] == `{"celsius":21,"device":"press"}`
	})
}

func runTowns(t *testing.T, program string) {
	routes := http.NewServeMux()
	routes.HandleFunc("GET /customers/ann", func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, `{"address":{"town":"Ulm"}}`) })
	server := httptest.NewServer(routes)
	defer server.Close()
	l := newNetworkedLocation(t, loopback)
	l.deploy(exampleHost.ReplaceAllString(program, server.URL))
	l.publish("visits", `{"customer":"ann"}`)
	l.awaitMessages("located", `{"customer":"ann","town":"Ulm"}`)
}

func runInitials(t *testing.T, program string) {
	l := newNetworkedLocation(t)
	l.deploy(program)
	l.publish("people", `{"name":"Ada King Lovelace"}`)
	l.awaitMessages("badges", `{"letters":"AKL"}`)
}

func runOuterJoin(t *testing.T, program string) {
	atLocation(t, func(l *location) {
		l.deploy(program)
		l.publish("bookings", `{"id":"a"}`, `{"id":"b"}`)
		l.advance(5 * time.Second)
		l.publish("payments", `{"id":"a","amount":5}`)
		l.advance(5 * time.Second)
		l.wantMessages("settled", `{"amount":5,"id":"a"}`)
		l.advance(10 * time.Minute)
		l.wantMessages("settled", `{"amount":5,"id":"a"} {"amount":null,"id":"b"}`)
	})
}

func runProvisionalRevenue(t *testing.T, program string) {
	atLocation(t, func(l *location) {
		l.deploy(program)
		l.advance(time.Second)
		l.publish("sales", `{"product":"tea","amount":2}`, `{"product":"tea","amount":3}`)
		time.Sleep(80 * time.Second) // the fabric's watermark does not advance, as in a network partition
		synctest.Wait()
		l.advance(15 * time.Second)
		l.awaitMessages("revenue", `"total":5`, `"total":5`)
		if kinds := l.property("revenue", "selvedge-row"); !slices.Equal(kinds, []string{"provisional", "final"}) {
			l.t.Errorf("the rows are %q", kinds)
		}
	})
}
