package function

import (
	"context"
	"errors"
	"regexp"

	"github.com/selvedge-db/selvedge/compute/schedule"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

// NeedsFeature reports whether a fabric has timers, or a function with secrets or in WebAssembly. These need feature.Functions,
// a capability that older server versions lack. Earlier versions of a function count too, because a rollback does not check
// that all locations support the feature.
func NeedsFeature(fab *fabric.Fabric) (found bool, err error) {
	if _, ok := fab.Collection(Timers); ok {
		return true, nil
	}
	err = scan(fab, Collection, "", func(key string, doc value.Value) bool {
		f := decode(key, doc)
		found = len(f.Secrets) > 0 || f.Language == WebAssembly
		return !found
	})
	return found, err
}

// HasExtendedSchedule reports whether any version of a function of the fabric has a schedule that needs feature.TimeZones.
func HasExtendedSchedule(fab *fabric.Fabric) (found bool, err error) {
	err = scan(fab, Collection, "", func(key string, doc value.Value) bool {
		found = schedule.IsExtended(decode(key, doc).Schedule)
		return !found
	})
	return found, err
}

// HasSignedRequests reports whether an active function of the fabric seems to need feature.Webhooks. A deployment does not
// declare that it signs requests, so this searches for the option "sign" in the code of the functions that have hosts and
// secrets.
func HasSignedRequests(fab *fabric.Fabric) (bool, error) {
	all, err := All(fab)
	if err != nil {
		return false, err
	}
	option := regexp.MustCompile(`\bsign["']?\s*:`)
	for i := range all {
		if len(all[i].Hosts) == 0 || len(all[i].Secrets) == 0 {
			continue
		}
		code, err := all[i].Code(context.Background(), fab)
		if err != nil && !errors.Is(err, ErrVersionNotFound) { // the function may have been dropped since
			return false, err
		}
		if option.MatchString(code.Source) {
			return true, nil
		}
	}
	return false, nil
}

// HasEscapedSecrets reports whether an active function of the fabric can queue requests that need feature.SecretEncodings: it has
// hosts, and a secret to which a URL gives a form that older versions lack.
func HasEscapedSecrets(fab *fabric.Fabric) (bool, error) {
	if fab.FeatureLevel() < feature.SecretEncodings { // Redactor writes no such references now
		return false, nil
	}
	all, err := All(fab)
	if err != nil {
		return false, err
	}
	for i := range all {
		if len(all[i].Hosts) == 0 {
			continue
		}
		for _, name := range all[i].Secrets {
			secret, err := ReadSecret(context.Background(), fab, name)
			if err != nil && !errors.Is(err, ErrNoSecret) {
				return false, err
			}
			if needsNewerEncoding(secret) {
				return true, nil
			}
		}
	}
	return false, nil
}
