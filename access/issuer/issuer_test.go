package issuer

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/selvedge-db/selvedge/value"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestSignatures(t *testing.T) {
	t.Parallel()
	now, encode := time.Unix(1000, 0), base64.RawURLEncoding.EncodeToString
	rsaKey, ecKey := must(rsa.GenerateKey(rand.Reader, 2048)), must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	point := must(ecKey.PublicKey.Bytes())
	keys := must(ParseKeys(fmt.Appendf(nil, `{"keys":[{"kty":"RSA","alg":"RS256","n":%[1]q,"e":"AQAB"},{"kty":"EC","crv":"P-256","x":%q,"y":%q},
		{"kty":"RSA","use":"enc","n":%[1]q,"e":"AQAB"},{"kty":"RSA","n":"AQAB","e":"AQAB"},{"kty":"oct","k":"AQAB"},{"kty":"EC","crv":"P-256"}]}`,
		encode(rsaKey.N.Bytes()), encode(point[1:33]), encode(point[33:]))))
	if keys = must(ParseKeys([]byte(keys.Text))); keys.Len() != 2 {
		t.Fatalf("usable keys: %s", keys.Text)
	}
	for _, c := range []struct {
		method string
		key    any
		valid  bool
	}{{"RS256", rsaKey, true}, {"ES256", ecKey, true}, {"PS256", rsaKey, false}, {"ES256", must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), false},
		{"HS256", rsaKey.N.Bytes(), false}, {"none", jwt.UnsafeAllowNoneSignatureType, false}} {
		text := must(jwt.NewWithClaims(jwt.GetSigningMethod(c.method), jwt.MapClaims{"sub": "a", "iat": 1000, "exp": 1e10}).SignedString(c.key))
		token, err := ParseToken(text, now)
		if valid := err == nil && token.SignedBy(keys); valid != c.valid || valid && token.Expires.Sub(now) != MaxAge {
			t.Errorf("%s: %+v, %v", c.method, token, err)
		}
		if IsToken(text) == (c.method == "HS256") {
			t.Errorf("%s is taken for the wrong kind of token", c.method)
		}
	}
}

func definition(members string) (d Definition) {
	must(0, json.Unmarshal([]byte(`{"issuer":"https://a.example/","audience":"shop","roles":["read"],`+members+`}`), &d))
	return d
}

func TestClaims(t *testing.T) {
	t.Parallel()
	d := must(definition(`"roleClaims":{"https://a.example/app.plan":{"pro":["p"],"free":["f"]},"groups":{"x":["x","read"]},"scope":{"b":["b"]},"name":{"b":["no"]},"ok":{"true":["ok"]}},
		"attributes":{"teams":"groups","none":"name.first"}`).Check("a"))
	claims := must(value.Parse([]byte(`{"https://a.example/app":{"plan":"pro"},"groups":["x","admin"],"scope":"a b","name":"a b","ok":true,"user":"root"}`), value.DefaultLimits))
	if got := fmt.Sprint(d.MapClaims(&Token{subject: "root", claims: claims})); got != `[b ok p read x] {"teams":["x","admin"],"user":"a:root"}` {
		t.Error(got)
	}
}

func TestBadDefinitions(t *testing.T) {
	t.Parallel()
	for members, want := range map[string]string{
		`"audience":""`: "audience", `"issuer":"http://a.example"`: "https", `"jwksUri":"keys"`: "https", `"subjectPrefix":"b"`: "colon", `"subjectPrefix":"a:b:"`: "colon",
		`"roles":[]`: "no rights", `"attributes":{"user":"email"}`: "attribute user", `"roleClaims":{"plan":{}}`: "roleClaims",
		`"roles":["write"]`: "same issuer and audience", `"issuer":"https://b.example","subjectPrefix":"a:"`: "same subjectPrefix",
	} {
		d, err := definition(members).Check("b")
		if err == nil {
			err = CheckAll(map[string]Definition{"a": definition(`"jwksUri":""`), "b": d})
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", members, err, want)
		}
	}
	for _, document := range []string{`<html>`, `{"issuer":"https://a.example","jwks_uri":"https://a.example/k"}`, `{"issuer":"https://a.example/","jwks_uri":"http://a.example/k"}`} {
		if _, err := definition(`"jwksUri":""`).ParseDiscovery([]byte(document)); err == nil {
			t.Errorf("accepted %s", document)
		}
	}
}
