package node_test

import (
	"testing"
)

func TestErasureEndsMQTTFilters(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	s := startSystemFabric(t, "fra,lon,nyc", folder)
	sendAtFra(s.regionFabric, "POST", "/regions", `{"name":"eu","locations":["fra"],"outside":"forward"}`)
	sendAtFra(s.regionFabric, "POST", "/streams/chat", `{"placement":{"by":"_key"}}`)
	sendAtFra(s.regionFabric, "POST", "/streams/news", `{}`)
	s.awaitReplication()
	member, outsider := s.connectDevice("fra", s.name+".eu", true), s.connectDevice("nyc", s.name, true)
	for _, prefix := range []string{"+", "chat", "$share/g/+", "$share/g/chat"} {
		member.subscribe(prefix+"/eu:ana/canary", true)
		outsider.subscribe(prefix+"/eu:ana/canary", true)
	}
	outsider.subscribe("+/eu:bob/#", true)
	outsider.subscribe("news/eu:ana/#", true)
	s.awaitReplication()
	if len(s.filesWith(folder, "f:eu:nyc")) == 0 {
		t.Error("the format of the registration has changed")
	}

	eraseAna(s.regionFabric, folder, "canary")

	outsider = s.connectSession("nyc", s.name, true, "\xc0")
	s.connectDevice("fra", s.name+".eu", true).publishRetained("chat/eu:bob/x", 1, true)
	expectContains(t, outsider.read(), "chat/eu:bob/x")
	s.expect(`fra POST /streams/news/messages [{"key":"eu:ana/x","value":1}]`, 202, "")
	expectContains(t, outsider.read(), "news/eu:ana/x")
	_, err := s.planet.Node("fra").Service().Regions.CallAt(within(t), "nyc", s.ref(""), "purge-filters.1", []byte(`{"region":"eu","subjects":["00"]}`))
	s.must(err)
}
