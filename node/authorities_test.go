package node

import (
	"strings"
	"testing"
)

func TestConfigOfAuthorities(t *testing.T) {
	t.Parallel()
	withTLS := []string{"SELVEDGE_HTTP_TLS_CERT=a.pem", "SELVEDGE_HTTP_TLS_KEY=a.key"}
	load := func(authority string, environment []string) (Config, error) {
		return LoadConfig([]byte(smallConfig+"mqtt: {authorities: {fleet.eu: {"+authority+"}}}\n"), environment)
	}
	c, err := load("ca: ca.pem, crl: crl.pem, tenant: acme, fabric: cars, roles: [vehicle], attributes: {hall: 07}, from-certificate: {device: cn}", withTLS)
	if a := c.MQTT.Authorities["fleet.eu"]; err != nil || a.CRL != "crl.pem" || a.Tenant != "acme" || a.Fabric != "cars" || a.Attributes["hall"] != "07" || a.Fields["device"] != "cn" {
		t.Errorf("%+v, %v", c.MQTT, err)
	}
	c, err = LoadConfig([]byte(smallConfig), append(withTLS, `SELVEDGE_MQTT_AUTHORITIES={"a": {"ca": "ca.pem", "roles": ["r"]}}`))
	if err != nil || c.MQTT.Authorities["a"].CA != "ca.pem" {
		t.Errorf("from the environment: %+v, %v", c.MQTT, err)
	}
	_, err = LoadConfig([]byte(smallConfig), append(withTLS, `SELVEDGE_MQTT_AUTHORITIES={"a": {"ca": "ca.pem", "roles": ["r"]}}, "crl": "crl.pem"}}`))
	if err == nil || !strings.Contains(err.Error(), "check its braces") {
		t.Errorf("a revocation list after the end of the object: %v", err)
	}
	if _, err := load("ca: ca.pem, roles: [r]", nil); err == nil || !strings.Contains(err.Error(), "need TLS") {
		t.Errorf("without TLS: %v", err)
	}
	for authority, want := range map[string]string{
		"roles: [r]":                "fleet.eu.ca: missing",
		"ca: a":                     "fleet.eu.roles: missing",
		"ca: a, roles: [r], clr: b": `unknown field "clr"`,
		"ca: a, roles: [r], from-certificate: {device: name}":              "want one of cn,",
		"ca: a, roles: [r], attributes: {d: x}, from-certificate: {d: cn}": "remove one of them",
		"ca: a, roles: [r], attributes: {user: x}":                         "tells devices apart",
	} {
		if _, err := load(authority, withTLS); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", authority, err, want)
		}
	}
}
