package weburl

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/idna"
)

const (
	forbiddenInHost = "\x00\t\n\r #/:<>?@[\\]^|"
	// maxInternationalBytes bounds Punycode, which takes quadratic time. DNS allows 253 characters.
	maxInternationalBytes = 4096
)

// parseHost returns the canonical form of a non-empty host. special is set for the URL Standard's special schemes, such as http.
func parseHost(text string, special bool) (string, bool) {
	if text[0] == '[' {
		return parseIPv6(text)
	}
	if !special {
		return percentEncode(text, ""), !strings.ContainsAny(text, forbiddenInHost)
	}
	domain, ok := domainToASCII(string(Decode(text)))
	if !ok || domain == "" || strings.ContainsAny(percentEncode(domain, ""), forbiddenInHost+"%") {
		return "", false
	}
	labels := strings.Split(strings.TrimSuffix(domain, "."), ".")
	last := labels[len(labels)-1]
	if _, numeric := parseIPv4Number(last); numeric || last != "" && strings.Trim(last, digits) == "" {
		return parseIPv4(labels)
	}
	return domain, true
}

func domainToASCII(domain string) (string, bool) {
	lower := strings.ToLower(domain)
	if !strings.Contains(lower, "xn--") && !strings.ContainsFunc(domain, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return lower, true
	}
	if len(domain) > maxInternationalBytes || !utf8.ValidString(domain) || strings.Contains("."+lower+".", ".xn--.") {
		return "", false
	}
	profile := idna.New(idna.MapForLookup(), idna.BidiRule(), idna.Transitional(false), idna.StrictDomainName(false), idna.CheckHyphens(false))
	ascii, err := profile.ToASCII(domain)
	if err != nil || len(ascii) > maxInternationalBytes {
		return "", false
	}
	again, err := profile.ToASCII(ascii) // the library applies the bidi rule to some characters only once they are mapped
	return ascii, err == nil && again == ascii
}

func parseIPv6(text string) (string, bool) {
	inner, closed := strings.CutSuffix(text[1:], "]")
	address, err := netip.ParseAddr(inner)
	if !closed || err != nil || !address.Is6() || address.Zone() != "" {
		return "", false
	}
	if address.Is4In6() { // netip would print the last four bytes in decimal
		b := address.As4()
		return fmt.Sprintf("[::ffff:%x:%x]", int(b[0])<<8|int(b[1]), int(b[2])<<8|int(b[3])), true
	}
	return "[" + address.String() + "]", true
}

// parseIPv4Number reads a decimal, octal or hexadecimal number. One that overflows is still a number.
func parseIPv4Number(text string) (uint64, bool) {
	base := 10
	if rest, ok := strings.CutPrefix(text, "0x"); ok {
		base, text = 16, "0"+rest
	} else if strings.HasPrefix(text, "0") {
		base = 8
	}
	n, err := strconv.ParseUint(text, base, 64)
	return n, err == nil || errors.Is(err, strconv.ErrRange) && strings.Trim(text, (digits + "abcdef")[:base]) == ""
}

func parseIPv4(labels []string) (string, bool) {
	if len(labels) > 4 {
		return "", false
	}
	var address uint64
	for i, label := range labels {
		limit, shift := uint64(math.MaxUint8), 24-8*i
		if i == len(labels)-1 { // the last number fills all remaining bytes
			limit, shift = math.MaxUint32>>(8*i), 0
		}
		n, ok := parseIPv4Number(label)
		if !ok || n > limit {
			return "", false
		}
		address |= n << shift
	}
	return netip.AddrFrom4([4]byte{byte(address >> 24), byte(address >> 16), byte(address >> 8), byte(address)}).String(), true
}
