package main

import (
	"fmt"
	"io"
	"regexp"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/node"
)

// version is the output of git describe. The linker sets it (see Makefile), and it never changes. It is used if the
// toolchain recorded no commit. The version number is in package node.
var version string

// versionInfo is the output of the version command.
type versionInfo struct {
	Version  string          `json:"version"`
	Commit   string          `json:"commit,omitempty"`
	Go       string          `json:"go"`
	Platform string          `json:"platform"`
	Server   *client.Version `json:"server,omitempty"`
}

func (a *app) versionCommand() *cobra.Command {
	var server bool
	c := a.withClientFlags(&cobra.Command{
		Use:     "version",
		Short:   "Print the version of this program, or of the location too",
		Example: "  selvedge version\n  selvedge version --server --url http://127.0.0.1:8400",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			v := ownVersion()
			if server {
				c, err := a.connect(true)
				if err != nil {
					return err
				}
				answer, err := c.Version(cmd.Context())
				if err != nil {
					return fmt.Errorf("version: %w", err)
				}
				v.Server = &answer
			}
			return a.print(v, func(w io.Writer) {
				fmt.Fprintln(w, v.line())
				if v.Server != nil {
					fmt.Fprintf(w, "location: selvedge %s, which answers clients as %s\n", v.Server.Version, v.Server.Server)
				}
			})
		},
	})
	c.Flags().BoolVar(&server, "server", false, "ask the location as well")
	return c
}

func ownVersion() versionInfo {
	info, _ := debug.ReadBuildInfo()
	return versionInfo{Version: node.Version, Commit: commitOf(info, version), Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
}

// commitOf identifies the sources of a build: by the revision that go build records in a git checkout, else by the linker's
// value, else by the module version that go install MODULE@VERSION records. It is empty if none is known.
func commitOf(info *debug.BuildInfo, linkerVersion string) string {
	if info == nil {
		info = &debug.BuildInfo{}
	}
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	if revision := settings["vcs.revision"]; revision != "" {
		commit := revision[:min(len(revision), 12)]
		if settings["vcs.modified"] == "true" {
			commit += "-dirty"
		}
		return commit
	}
	if linkerVersion != "" && linkerVersion != "unknown" {
		return linkerVersion
	}
	if module := info.Main.Version; module != "(devel)" {
		// A commit without a tag has a pseudo-version, which ends with the time and the first 12 digits of the commit.
		if pseudo := regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})$`).FindStringSubmatch(module); pseudo != nil {
			return pseudo[1]
		}
		return module
	}
	return ""
}

func (v *versionInfo) line() string {
	commit := ""
	if v.Commit != "" {
		commit = " (" + v.Commit + ")"
	}
	return fmt.Sprintf("selvedge %s%s %s %s", v.Version, commit, v.Go, v.Platform)
}
