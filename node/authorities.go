package node

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api/credential"
	"github.com/selvedge-db/selvedge/node/renewal"
)

// AuthorityConfig is a certificate authority for the certificates of MQTT clients.
type AuthorityConfig struct {
	CA  string `json:"ca"`  // a PEM file with its certificates
	CRL string `json:"crl"` // a file with its revocation lists; may be empty
	credential.Mapping
}

// authorityConfigs holds authorities by name.
type authorityConfigs map[string]AuthorityConfig

// parse accepts a map from the configuration file, or JSON text from the environment.
func (all *authorityConfigs) parse(v any) error {
	text, ok := v.(string)
	if !ok {
		encoded, err := json.Marshal(v)
		if err != nil {
			return err
		}
		text = string(encoded)
	}
	if *all = nil; strings.TrimSpace(text) == "" {
		return nil
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(all); err != nil {
		return fmt.Errorf("want {NAME: {ca: FILE, roles: [ROLE, ...], ...}}: %w", err)
	}
	if end := decoder.InputOffset(); strings.TrimSpace(text[end:]) != "" {
		return fmt.Errorf("the JSON object ends at byte %d, and more text follows: check its braces", end)
	}
	return nil
}

// validateAuthorities checks mqtt.authorities. say records a configuration error if its first argument is true.
func (c Config) validateAuthorities(say sayer) {
	all := c.MQTT.Authorities
	say(len(all) > 0 && c.HTTP.TLS.Empty(), "mqtt.authorities: client certificates need TLS: set http.tls")
	for _, name := range slices.Sorted(maps.Keys(all)) {
		a := all[name]
		say(a.CA == "", "mqtt.authorities.%s.ca: missing: the PEM file with the certificate of the authority", name)
		err := a.Validate()
		say(err != nil, "mqtt.authorities.%s.%v", name, err)
	}
}

// open reads the files of the authorities. The keeper reads them again when they change.
func (all authorityConfigs) open(keeper *renewal.Keeper) ([]*credential.Authority, error) {
	var out []*credential.Authority
	for _, name := range slices.Sorted(maps.Keys(all)) {
		cfg, key := all[name], "mqtt.authorities."+name
		a, err := credential.NewAuthority(name, cfg.Mapping)
		if err != nil {
			return nil, fmt.Errorf("%s.%w", key, err)
		}
		files := []string{cfg.CA}
		if cfg.CRL != "" {
			files = append(files, cfg.CRL)
		}
		load := func(texts [][]byte) error { return a.Load(texts[0], texts[1:]...) }
		if err := keeper.Keep(renewal.Source{Of: "devices of " + name, Key: key, Files: files, Take: load}); err != nil {
			return nil, err
		}
		out = append(out, a)
	}
	return out, nil
}
