package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/node/backup"
	"github.com/selvedge-db/selvedge/node/backup/s3"
)

// bucketFlags are the flags of the commands that read a backup in an object store.
type bucketFlags struct {
	store    node.ObjectStoreConfig
	location string
}

const bucketHelp = "Credentials for s3://BUCKET/PATH come from $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY, or from the credentials file of AWS."

func (b *bucketFlags) bind(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&b.store.S3.Endpoint, "endpoint", "", "URL of the object store ($AWS_ENDPOINT_URL)")
	f.StringVar(&b.store.S3.Region, "region", "", "region of the bucket ($AWS_REGION)")
	f.StringVar(&b.store.S3.Addressing, "addressing", "auto", "where requests name the bucket: path, virtual (in the host) or auto")
	f.StringVar(&b.store.S3.DualStack, "dual-stack", "auto", "whether to use the hosts of Amazon S3 that also have IPv6: true, false or auto")
	f.StringVar(&b.store.Keys.KeyFile, "backup-key-file", "", "file with the keys of a backup in an object store (default: that of --encryption-key-file)")
	f.StringVar(&b.location, "location", "", "location whose backup to read, if the path has backups of several locations")
}

// checkBackupSource refuses an invalid address, and for a folder the flags that need an object store.
func checkBackupSource(cmd *cobra.Command, source string, moreFlags ...string) error {
	if !s3.IsURL(source) {
		return refuseFlags(cmd, "needs a backup at s3://BUCKET/PATH, not a folder", append(moreFlags, "endpoint", "region", "addressing", "dual-stack", "backup-key-file", "location")...)
	}
	if _, err := s3.Parse(source); err != nil {
		return usageError{err}
	}
	return nil
}

func refuseFlags(cmd *cobra.Command, reason string, names ...string) error {
	for _, name := range names {
		if cmd.Flags().Changed(name) {
			return usagef("--%s %s", name, reason)
		}
	}
	return nil
}

func (b *bucketFlags) open(ctx context.Context, a *app, address string, dataKeys node.EncryptionConfig) (_ *backup.Repository, release func(), err error) {
	b.store.S3.Environment = a.environment
	return b.store.OpenRepositoryNotify(ctx, address, b.location, dataKeys, func(cause error, left time.Duration) {
		line := fmt.Sprintf("retrying for up to %v: %v", left.Round(time.Second), cause)
		if progress.IsTerminal(a.err) {
			line += "\n" // a progress bar overwrites the last line
		}
		fmt.Fprintln(a.err, line)
	})
}

// verifyHistories returns one report for all replica sets of a location.
func verifyHistories(ctx context.Context, a *app, location *backup.Repository, listOnly bool) (all backup.Report, err error) {
	histories, err := node.SetRepositories(ctx, location)
	if err != nil {
		return all, err
	}
	for _, set := range slices.Sorted(maps.Keys(histories)) {
		var one backup.Report
		if listOnly {
			one.Ranges, err = histories[set].Ranges(ctx)
		} else {
			bar := progress.OfBytes(a.err, "verified")
			one, err = histories[set].Verify(ctx, bar.Set)
			if bar.Close(); err == nil && len(one.Damage) == 0 && len(one.Ranges) > 0 && histories[set].Location == location.Location {
				err = node.CheckSetHistories(ctx, histories)
			}
		}
		if err != nil || len(histories) == 1 {
			return one, err
		}
		for _, r := range one.Ranges {
			r.Set = set
			all.Ranges = append(all.Ranges, r)
		}
		all.Objects, all.Bytes, all.Damage = all.Objects+one.Objects, all.Bytes+one.Bytes, append(one.Damage, all.Damage...)
	}
	return all, nil
}

// verify checks a backup in an object store, or only lists what it covers.
func (b *bucketFlags) verify(ctx context.Context, a *app, address string, dataKeys node.EncryptionConfig, listOnly bool) error {
	repository, release, err := b.open(ctx, a, address, dataKeys)
	if err != nil {
		return fmt.Errorf("verify: %w", err)
	}
	defer release()
	report, err := verifyHistories(ctx, a, repository, listOnly)
	if err != nil {
		return fmt.Errorf("verify: %w", err)
	}
	err = a.print(report, func(w io.Writer) {
		for _, r := range report.Ranges {
			if r.Set != "" {
				fmt.Fprintf(w, "set %s ", r.Set)
			}
			fmt.Fprintln(w, "covers", r)
		}
		for _, damage := range report.Damage {
			fmt.Fprintln(w, damage)
		}
		if !listOnly && len(report.Damage) == 0 {
			fmt.Fprintf(w, "no damage in %s (objects: %d, %s)\n", address, report.Objects, binarySize(report.Bytes))
		}
	})
	if err == nil && len(report.Damage) > 0 {
		err = fmt.Errorf("verify: parts of %s cannot be read: unless a key is missing, make a new snapshot with selvedge backup --to %[1]s", address)
	}
	return err
}
