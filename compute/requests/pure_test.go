package requests_test

import (
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/compute/requests"
)

// The tests of this file call pure functions. They open no connection and resolve no name.

func networks(texts string) (out []netip.Prefix) {
	for text := range strings.FieldsSeq(texts) {
		out = append(out, netip.MustParsePrefix(text))
	}
	return out
}

// The metadata and internal service addresses of cloud platforms are refused even inside a broad allowed network. They must be listed specifically.
func TestCloudPlatformAddressesNeedSpecificAllowlistEntry(t *testing.T) {
	t.Parallel()
	wide := networks("0.0.0.0/0 ::/0 100.64.0.0/10 fd00::/8 64:ff9b::/96")
	for text := range strings.FieldsSeq(`169.254.169.254 169.254.170.2 169.254.0.23 168.63.129.16 ::ffff:168.63.129.16 64:ff9b::168.63.129.16 100.100.100.200 192.0.0.192
		161.26.0.10 166.9.1.1 fd00:ec2::254 fd00:ec2::23 fd20:ce::254 fd00:c1::a9fe:a9fe fd00:a9fe:a9fe::1 fd00:42::42`) {
		to := netip.MustParseAddr(text)
		if requests.Allowed(to, nil) || requests.Allowed(to, wide) {
			t.Errorf("%s is allowed without a network of its own", text)
		}
	}
	for text, opened := range map[string]string{
		"168.63.129.16": "168.63.129.16/32", "161.26.0.10": "161.26.0.0/16", "fd00:ec2::254": "fd00:ec2::254/128",
		"168.63.129.17": "", "166.12.0.1": "", "100.100.100.201": "100.64.0.0/10", "fd00::1": "fd00::/8", "64:ff9b::8.8.8.8": "64:ff9b::/96",
	} {
		if !requests.Allowed(netip.MustParseAddr(text), networks(opened)) {
			t.Errorf("%s is refused with the networks %q", text, opened)
		}
	}
}

// TestSignature uses the test vector of the libraries of Standard Webhooks.
func TestSignature(t *testing.T) {
	t.Parallel()
	got := requests.Signature("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", "msg_p5jXN8AQM9LWM0D4loKWxJek", "1614265330", []byte(`{"test": 2432232314}`))
	if want := "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="; got != want {
		t.Errorf("the signature is %s, want %s", got, want)
	}
	for _, secret := range []string{"whsec_aHVudGVyMg==", "whsec_aHVudGVyMg"} {
		if requests.Signature(secret, "a", "1", nil) != requests.Signature("hunter2", "a", "1", nil) {
			t.Errorf("%s does not stand for its decoded bytes", secret)
		}
	}
}

func TestRetryAfter(t *testing.T) {
	t.Parallel()
	now := time.Date(1994, 11, 6, 8, 47, 37, 0, time.UTC).UnixMilli()
	for _, c := range []struct {
		text, date string
		want       time.Duration
	}{
		{"120", "", 2 * time.Minute},
		{"Sun, 06 Nov 1994 08:49:37 GMT", "", 2 * time.Minute},
		{"Sunday, 06-Nov-94 08:49:37 GMT", "", 2 * time.Minute},
		{"Sun Nov  6 08:49:37 1994", "", 2 * time.Minute},
		{"Sun, 06 Nov 1994 05:00:30 GMT", "Sun, 06 Nov 1994 05:00:00 GMT", 30 * time.Second},
		{"99999999999999999999999", "", (1<<31 - 1) * time.Second},
		{"Sun, 06 Nov 1994 08:00:00 GMT", "", 0},
		{"", "", 0}, {"0", "", 0}, {"-5", "", 0}, {"1.5", "", 0}, {"soon", "", 0},
	} {
		if got := requests.RetryAfter(http.Header{"Retry-After": {c.text}, "Date": {c.date}}, now); got != c.want {
			t.Errorf("%q at %q: %s, want %s", c.text, c.date, got, c.want)
		}
	}
}

func TestParseProxy(t *testing.T) {
	t.Parallel()
	for _, address := range []string{"proxy.example:3128", "socks5://proxy.example", "http://", "http://user:hunter2@proxy.example/path", "http://user:hunter2@proxy.example:x"} {
		if _, err := requests.ParseProxy(address, false); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", address, err)
		}
	}
	if _, err := requests.ParseProxy("", true); err == nil {
		t.Error("proxy-by-name is accepted without a proxy")
	}
}

func TestHistoryIsBounded(t *testing.T) {
	t.Parallel()
	var h requests.History
	h.Add("quiet", requests.Delivery{Error: strings.Repeat("x", 10_000)})
	for i := range 200 {
		h.Add("busy", requests.Delivery{ID: fmt.Sprint(i)})
	}
	if list := h.List("busy"); len(list) != 50 || list[0].ID != "199" || list[49].ID != "150" {
		t.Errorf("the busy owner has %v", list)
	}
	if list := h.List("quiet"); len(list) != 1 || len(list[0].Error) != 300 {
		t.Errorf("the quiet owner has %v", list)
	}
}
