package main

import (
	"encoding/json"
	"strings"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

// attributeFlags are the flags --attribute and --attribute-json.
type attributeFlags struct{ texts, jsonValues []string }

func (f *attributeFlags) bind(c *cobra.Command, example string) {
	c.Flags().StringArrayVar(&f.texts, "attribute", nil, "NAME=TEXT for the conditions of roles, such as "+example)
	c.Flags().StringArrayVar(&f.jsonValues, "attribute-json", nil, "NAME=JSON for a number, a boolean or an array, such as clearance=1")
}

func (f *attributeFlags) parse() (map[string]any, error) {
	out := map[string]any{}
	for _, flag := range f.texts {
		name, text, ok := strings.Cut(flag, "=")
		if !ok || name == "" {
			return nil, usagef("--attribute %s: want NAME=VALUE", flag)
		}
		out[name] = text
	}
	for _, flag := range f.jsonValues {
		name, text, _ := strings.Cut(flag, "=")
		if name == "" || !json.Valid([]byte(text)) {
			return nil, usagef("--attribute-json %s: want NAME=JSON, as in clearance=1; use --attribute for a string", flag)
		}
		if _, duplicate := out[name]; duplicate {
			return nil, usagef("the attribute %s is given twice", name)
		}
		out[name] = json.RawMessage(text)
	}
	return out, nil
}

// assignmentFlags give a new user or API key its roles and attributes.
type assignmentFlags struct {
	roles      []string
	attributes attributeFlags
}

func (f *assignmentFlags) bind(c *cobra.Command, defaultText string) {
	c.Flags().StringSliceVar(&f.roles, "role", nil, "comma-separated roles in the fabric; only root may assign them (default: "+defaultText+")")
	f.attributes.bind(c, "region=eu")
}

func (f *assignmentFlags) read(c *cobra.Command) (client.Assignment, error) {
	if c.Flags().Changed("role") && len(f.roles) == 0 { // an empty shell variable must not give all rights
		return client.Assignment{}, usagef("--role is empty: name a role")
	}
	attributes, err := f.attributes.parse()
	return client.Assignment{Roles: f.roles, Attributes: attributes}, err
}
