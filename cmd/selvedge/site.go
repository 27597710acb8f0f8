package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/deploy"
)

// hostingCommands are for serving a web application straight from a fabric. `selvedge site` manages its static website; "site" in this
// file never means a location. `selvedge subject-limits` sets the rate limits for each of its end users, who are identified by the
// subject of their token.
type hostingCommands struct {
	app     *app
	confirm confirmation
	limits  client.SubjectLimits // the values given as flags
	options client.SiteOptions
}

// withAction makes c connect to the server and then call run.
func (h *hostingCommands) withAction(c *cobra.Command, run func(*cobra.Command, client.Application) error) *cobra.Command {
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		connection, err := h.app.connect(true)
		if err != nil {
			return err
		}
		return run(cmd, client.Application{Client: connection})
	}
	return h.app.withClientFlags(c)
}

// siteCommand builds the command group `selvedge site`.
func (h *hostingCommands) siteCommand() *cobra.Command {
	deploy := h.withAction(&cobra.Command{
		Use:   "deploy DIR",
		Short: "Replace all static files with those of a folder",
		Long: "Replace all static files with those of a folder. Every location serves them without credentials.\n" +
			"Names that begin with a dot are left out, except .well-known.",
		Example: "  selvedge site deploy dist",
		Args:    cobra.ExactArgs(1),
	}, h.deploy)
	deploy.Flags().StringVar(&h.options.Fallback, "fallback", "", "the `FILE` for the routes of a single-page application, such as index.html")
	deploy.Flags().StringToStringVar(&h.options.Handlers, "handler", nil, "mount a public function, as `PATH=FUNCTION`; may be repeated")
	list := h.withAction(&cobra.Command{Use: "list", Short: "List the static files", Example: "  selvedge site list", Args: cobra.NoArgs}, h.list)
	remove := h.withAction(&cobra.Command{Use: "remove", Short: "Remove all static files", Example: "  selvedge site remove", Args: cobra.NoArgs}, h.remove)
	return holding("site", "Manage the static files of a fabric", "  selvedge site list", deploy, list, h.confirm.flag(remove))
}

func (h *hostingCommands) deploy(cmd *cobra.Command, application client.Application) error {
	folder := cmd.Flags().Arg(0)
	files, err := readSite(folder)
	if err != nil {
		return fmt.Errorf("reading %s: %w", folder, err)
	}
	var percent atomic.Int64
	stop := h.app.reportProgress(cmd.Context(), func(context.Context) string {
		if sent := percent.Load(); sent < 100 {
			return fmt.Sprintf("uploading %s: %d %%", folder, sent)
		}
		return "the location is storing the files"
	})
	path, err := application.ReplaceSite(cmd.Context(), files, h.options, func(sent, total int64) { percent.Store(100 * sent / total) })
	stop()
	if err != nil {
		return fmt.Errorf("deploying %s: %w", folder, err)
	}
	origin := deploy.SiteOrigin(cmd.Context(), application.Client, application.Client.URL())
	return h.app.done(map[string]any{"path": path, "origin": origin, "files": len(files)}, "%s is served at %s", folder, deploy.FormatSite(origin, path))
}

// maxSiteBytes keeps a wrong folder from filling the memory. The server enforces the real limit.
const maxSiteBytes = 512 << 20

// readSite reads the files to publish. It follows no link out of the folder.
func readSite(folder string) (map[string][]byte, error) {
	root, err := os.OpenRoot(folder)
	if err != nil {
		return nil, err
	}
	defer func() { _ = root.Close() }() // it was only read
	files, total := map[string][]byte{}, int64(0)
	err = fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		hidden := strings.HasPrefix(entry.Name(), ".") && entry.Name() != ".well-known"
		if hidden && entry.IsDir() {
			return fs.SkipDir
		}
		if hidden || entry.IsDir() {
			return nil
		}
		info, err := root.Stat(name)
		if err != nil {
			return err
		}
		if !info.Mode().IsRegular() {
			return fmt.Errorf("%s is not a regular file: replace it with a copy", name)
		}
		if total += info.Size(); total > maxSiteBytes {
			return fmt.Errorf("%s makes the site exceed the limit of %d MiB", name, maxSiteBytes>>20)
		}
		files[name], err = root.ReadFile(name)
		return err
	})
	if err == nil && len(files) == 0 {
		err = errors.New("the folder has no files; selvedge site remove removes a site")
	}
	return files, err
}

func (h *hostingCommands) list(cmd *cobra.Command, application client.Application) error {
	files, err := application.Files(cmd.Context())
	if err != nil {
		return fmt.Errorf("static files: %w", err)
	}
	return h.app.print(files, func(w io.Writer) {
		t := &table{head: []string{"FILE", "BYTES", "SHA-256"}}
		for _, name := range slices.Sorted(maps.Keys(files)) {
			t.add(name, strconv.FormatInt(files[name].Size, 10), files[name].SHA256)
		}
		t.print(w)
	})
}

func (h *hostingCommands) remove(cmd *cobra.Command, application client.Application) error {
	if err := h.confirm.ask(cmd.Context(), h.app, "Remove all static files of the fabric?"); err != nil {
		return err
	}
	if err := application.RemoveFiles(cmd.Context()); err != nil {
		return fmt.Errorf("static files: %w", err)
	}
	return h.app.done(map[string]any{"removed": true}, "the static files are removed")
}

// subjectLimitFlag is the flag for one field of client.SubjectLimits.
type subjectLimitFlag struct {
	name, usage string
	value       *int
}

func subjectLimitFlags(l *client.SubjectLimits) []subjectLimitFlag {
	return []subjectLimitFlag{
		{"requests-per-second", "requests in a second", &l.RequestsPerSecond},
		{"query-millis-per-second", "milliseconds of processor time in a second", &l.QueryMillisPerSecond},
		{"streams", "open feeds, live queries, connections, cursors, transactions and jobs", &l.Streams},
	}
}

func (h *hostingCommands) limitsCommand() *cobra.Command {
	c := h.withAction(&cobra.Command{
		Use:     "subject-limits",
		Short:   "Show or change what each end user may use",
		Long:    "Show or change what each end user of a ticket or token may use at each location. 0 means no limit. Omitted limits are unchanged.",
		Example: "  selvedge subject-limits --requests-per-second 20 --streams 10",
		Args:    cobra.NoArgs,
	}, h.changeLimits)
	for _, f := range subjectLimitFlags(&h.limits) {
		c.Flags().IntVar(f.value, f.name, 0, f.usage)
	}
	return c
}

func (h *hostingCommands) changeLimits(cmd *cobra.Command, application client.Application) error {
	old, err := application.SubjectLimits(cmd.Context())
	limits, given := old, subjectLimitFlags(&h.limits)
	t := &table{head: []string{"LIMIT", "VALUE"}}
	for i, f := range subjectLimitFlags(&limits) {
		if cmd.Flags().Changed(f.name) {
			*f.value = *given[i].value
		}
		t.add(f.name, strconv.Itoa(*f.value))
	}
	if err == nil && limits != old {
		err = application.SetSubjectLimits(cmd.Context(), limits)
	}
	if err != nil {
		return fmt.Errorf("limits of subjects: %w", err)
	}
	return h.app.print(limits, t.print)
}
