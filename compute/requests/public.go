package requests

import (
	"net/netip"
	"slices"
)

// reservedNetworks lists the special-purpose IPv4 and IPv6 ranges that netip does not classify. They are not on the public internet, or can be
// translated to addresses that are not.
var reservedNetworks = mustParsePrefixes(
	"0.0.0.0/8", "100.64.0.0/10", "192.0.0.0/24", "192.0.2.0/24", "192.88.99.0/24", "198.18.0.0/15", "198.51.100.0/24", "203.0.113.0/24", "240.0.0.0/4",
	"::/96", "::ffff:0:0:0/96", "64:ff9b::/96", "64:ff9b:1::/48", "100::/64", "2001::/23", "2001:db8::/32", "2002::/16", "3fff::/20", "5f00::/16", "fec0::/10",
)

// platformNetworks lists where clouds offer metadata, credentials and internal services to their machines. Some of these addresses look public.
var platformNetworks = mustParsePrefixes(
	"169.254.0.0/16",                // most clouds
	"168.63.129.16/32",              // Azure
	"100.100.100.200/32",            // Alibaba Cloud
	"192.0.0.192/32",                // Oracle Cloud
	"161.26.0.0/16", "166.8.0.0/14", // IBM Cloud
	"fd00:ec2::/32",          // AWS
	"fd20:ce::254/128",       // Google Cloud
	"fd00:c1::a9fe:a9fe/128", // Oracle Cloud
	"fd00:a9fe:a9fe::1/128",  // Akamai
	"fd00:42::42/128",        // Scaleway
)

// nat64Network holds IPv4 addresses in the last four bytes of IPv6 addresses (RFC 6052).
var nat64Network = netip.MustParsePrefix("64:ff9b::/96")

func mustParsePrefixes(texts ...string) (out []netip.Prefix) {
	for _, text := range texts {
		out = append(out, netip.MustParsePrefix(text))
	}
	return out
}

// indexOf returns the index of the first network that contains an address, or -1.
func indexOf(networks []netip.Prefix, to netip.Addr) int {
	return slices.IndexFunc(networks, func(p netip.Prefix) bool { return p.Contains(to) })
}

// Allowed reports whether a request may go to an address: a public one, or one in networks, the operator's allowlist. An
// address in platformNetworks needs an allowlist entry that lies wholly within its range, so that allowing a wide private range
// does not expose the machine's credentials.
func Allowed(to netip.Addr, networks []netip.Prefix) bool {
	to = to.Unmap().WithZone("")
	target := to
	if nat64Network.Contains(to) {
		target = netip.AddrFrom4([4]byte(to.AsSlice()[12:]))
	}
	if i := indexOf(platformNetworks, target); i >= 0 {
		return slices.ContainsFunc(networks, func(n netip.Prefix) bool {
			return n.Contains(to) && n.Bits() >= platformNetworks[i].Bits() && to == target
		})
	}
	return to.IsGlobalUnicast() && !to.IsPrivate() && indexOf(reservedNetworks, to) < 0 || indexOf(networks, to) >= 0
}
