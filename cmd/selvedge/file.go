package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
)

// fileCommands has the flags and the target of a command of the group `selvedge file`.
type fileCommands struct {
	app      *app
	upload   client.UploadOptions
	download client.DownloadOptions
	out      string
	lifetime time.Duration
	quiet    bool

	client                *client.Client
	collection, key, name string
}

func (f *fileCommands) command() *cobra.Command {
	const putExample = "  selvedge file put places/p1/menu menu.txt"
	put := f.withAction(f.put, &cobra.Command{
		Use:   "put COLLECTION/KEY/NAME FILE",
		Short: "Upload a file to a document",
		Long: "Upload FILE (- for the standard input) to a document, which must exist. It replaces the file with that name once it is whole.\n" +
			"The upload resumes after a broken connection.",
		Example: putExample + "\n  selvedge file put places/p1/notes - --type text/markdown < menu.txt",
		Args:    cobra.ExactArgs(2),
	})
	put.Flags().StringVar(&f.upload.Type, "type", "", "media type (default: by the extension of FILE or NAME)")
	put.Flags().BoolVar(&f.upload.IfAbsent, "if-absent", false, "fail if the document has a file with this name")
	get := f.withAction(f.get, &cobra.Command{
		Use:     "get COLLECTION/KEY/NAME",
		Short:   "Download a file",
		Long:    "Download a file, and check the hash of a whole one. The output has a temporary name until it is complete.",
		Example: "  selvedge file get places/p1/menu --out copy.txt\n  selvedge file get places/p1/menu --offset 2 --length 100",
		Args:    cobra.ExactArgs(1),
	})
	get.Flags().StringVar(&f.out, "out", "-", "file to write, - for the standard output")
	get.Flags().Int64Var(&f.download.Offset, "offset", 0, "bytes to skip")
	get.Flags().Int64Var(&f.download.Length, "length", 0, "bytes to read (default: the rest)")
	for _, c := range []*cobra.Command{put, get} {
		c.Flags().BoolVar(&f.quiet, "quiet", false, "no progress")
	}
	list := f.withAction(f.list, &cobra.Command{Use: "list COLLECTION/KEY", Short: "List the files of a document",
		Example: "  selvedge file list places/p1", Args: cobra.ExactArgs(1)})
	link := f.withAction(f.link, &cobra.Command{Use: "link COLLECTION/KEY/NAME", Short: "Print an expiring URL of a file that needs no credentials",
		Example: "  selvedge file link places/p1/menu --for 10m", Args: cobra.ExactArgs(1)})
	link.Flags().DurationVar(&f.lifetime, "for", time.Hour, "how long the link lasts")
	remove := f.withAction(f.remove, &cobra.Command{Use: "remove COLLECTION/KEY/NAME", Short: "Remove a file from its document",
		Example: "  selvedge file remove places/p1/menu", Args: cobra.ExactArgs(1)})
	return holding("file", "Upload, download and remove the files of documents", putExample+"\n"+list.Example, put, get, list, link, remove)
}

// withAction makes c parse its first argument as its usage line has it, connect, and call run.
func (f *fileCommands) withAction(run func(context.Context, []string) error, c *cobra.Command) *cobra.Command {
	form := strings.Fields(c.Use)[1]
	c.RunE = func(cmd *cobra.Command, args []string) (err error) {
		parts := append(strings.SplitN(args[0], "/", 3), "", "")
		f.collection, f.key, f.name = parts[0], parts[1], parts[2]
		if f.collection == "" || f.key == "" || (f.name != "") != strings.HasSuffix(form, "NAME") {
			return usagef("%q: want %s", args[0], form)
		}
		if f.client, err = f.app.connect(false); err != nil {
			return err
		}
		if err = run(cmd.Context(), args); err == nil {
			return nil
		}
		if cmd.Context().Err() != nil {
			err = errInterrupted
		}
		return fmt.Errorf("%s %s: %w", cmd.Name(), args[0], err)
	}
	return f.app.withClientFlags(c)
}

func (f *fileCommands) file() client.File { return f.client.File(f.collection, f.key, f.name) }

func (a *app) byteProgress(verb string, quiet bool) *progress.Bytes {
	if quiet {
		return progress.OfBytes(io.Discard, verb)
	}
	return progress.OfBytes(a.err, verb)
}

func (f *fileCommands) put(ctx context.Context, args []string) error {
	content, o := f.app.in, f.upload
	if args[1] != "-" {
		file, err := os.Open(args[1])
		if err != nil {
			return err
		}
		defer func() { _ = file.Close() }() // it was only read
		if stat, err := file.Stat(); err == nil && stat.Mode().IsRegular() {
			o.Size = stat.Size()
		}
		content = file
	}
	bar := f.app.byteProgress("uploaded", f.quiet)
	o.Type = cmp.Or(o.Type, mime.TypeByExtension(filepath.Ext(args[1])), mime.TypeByExtension(filepath.Ext(f.name)))
	o.Progress = func(done int64) { bar.Set(done, o.Size) }
	info, err := f.file().Put(ctx, content, o)
	if bar.Close(); err != nil {
		return err
	}
	return f.app.print(info, func(w io.Writer) { fmt.Fprintf(w, "%s is stored: %d bytes, %s\n", args[0], info.Size, info.Type) })
}

func (f *fileCommands) get(ctx context.Context, _ []string) error {
	o := f.download
	if o.Offset < 0 || o.Length < 0 {
		return usagef("--offset and --length: want zero or more")
	}
	bar := f.app.byteProgress("downloaded", f.quiet || f.out == "-" && f.app.screen != nil)
	defer bar.Close()
	o.Progress = bar.Set
	return f.app.download(ctx, f.file(), o, f.out)
}

func (a *app) download(ctx context.Context, file client.File, o client.DownloadOptions, path string) error {
	content, err := file.Open(ctx, o)
	if err != nil {
		return err
	}
	defer func() { _ = content.Close() }() // it was only read
	return a.toFile(path, func(w io.Writer) error {
		_, err := io.Copy(w, content)
		return err
	})
}

func (f *fileCommands) list(ctx context.Context, _ []string) error {
	var document json.RawMessage
	if _, err := f.client.Get(ctx, f.collection, f.key, &document); err != nil {
		return err
	}
	files := append([]client.FileInfo{}, client.FilesOf(document)...)
	t := table{head: []string{"NAME", "BYTES", "TYPE", "SHA-256"}}
	for _, file := range files {
		t.add(file.Name, fmt.Sprint(file.Size), file.Type, file.SHA256)
	}
	return f.app.print(files, t.print)
}

func (f *fileCommands) link(ctx context.Context, _ []string) error {
	if f.lifetime <= 0 {
		return usagef("--for %s: want a duration such as 10m", f.lifetime)
	}
	link, err := f.file().Link(ctx, f.lifetime)
	if err != nil {
		return err
	}
	return f.app.print(link, func(w io.Writer) { fmt.Fprintln(w, link.URL) })
}

func (f *fileCommands) remove(ctx context.Context, args []string) error {
	if err := f.file().Remove(ctx); err != nil {
		return err
	}
	return f.app.done(map[string]any{"name": f.name, "removed": true}, "%s is removed", args[0])
}
