package mesh

import (
	"crypto/x509"
	"testing"
)

func TestEndpointNeedsTheCertificateOfItsLocation(t *testing.T) {
	t.Parallel()
	leaf := &x509.Certificate{DNSNames: []string{"syd", "fra.internal"}}
	for name, want := range map[string]bool{"syd": true, "syd.b": true, "fra": false, "fra.internal": false} {
		if certifies(leaf, name) != want {
			t.Errorf("%s: want %t", name, want)
		}
	}
}

func TestTagFormat(t *testing.T) {
	t.Parallel()
	const id = "demo:shop:g1"
	for sample, tag := range map[string]Tag{id: {}, id + "\x00\x03\xac\x02\x00": {Epoch: 3, From: 300}, id + "\x00\x00\x00\x07": {To: 7}} {
		if gotID, got := CutTag(sample); tag.AppendTo(id) != sample || gotID != id || got != tag {
			t.Errorf("%q: read as %q %+v, written as %q", sample, gotID, got, tag.AppendTo(id))
		}
	}
	if got, _ := CutTag(id + "\x00\x03"); got == id {
		t.Error("a frame with half a tag reaches its fabric")
	}
}
