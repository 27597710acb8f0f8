package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
)

// outputFile is a file that takes its name only when it is complete, or the standard output.
type outputFile struct {
	*bufio.Writer
	file *os.File // nil for the standard output
	name string   // the name that the file takes; empty if it is written in place
}

// createOutput starts a file, or the standard output for "-". The caller must call discard.
func (a *app) createOutput(name string) (*outputFile, error) {
	if name == "" || name == "-" {
		return &outputFile{Writer: bufio.NewWriterSize(a.data(), 64<<10)}, nil
	}
	o := &outputFile{name: name}
	var err error
	if info, statErr := os.Stat(name); statErr == nil && !info.Mode().IsRegular() { // a rename would replace the pipe or the device
		o.name = ""
		o.file, err = os.OpenFile(name, os.O_WRONLY, 0)
	} else if statErr == nil {
		o.file, err = createWithMode(name+".unfinished", info.Mode().Perm())
	} else {
		o.file, err = os.Create(name + ".unfinished")
	}
	if err != nil {
		return nil, fmt.Errorf("output: %w", err)
	}
	o.Writer = bufio.NewWriterSize(o.file, 64<<10)
	return o, nil
}

// createWithMode creates a file whose permissions are never wider than mode.
func createWithMode(name string, mode os.FileMode) (*os.File, error) {
	_ = os.Remove(name) // a leftover would keep its own permissions; if it stays, OpenFile fails
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err == nil {
		_ = file.Chmod(mode) // restores what the umask removed; some file systems do not support it
	}
	return file, err
}

// finish syncs the content, so that a crash cannot leave a partial file under the final name.
func (o *outputFile) finish() error {
	err := o.Flush()
	if err == nil && o.name != "" {
		err = errors.Join(o.file.Sync(), o.file.Close())
	}
	if err != nil && o.file != nil {
		return fmt.Errorf("output: %w", err)
	}
	return err
}

// publish gives a finished file its name.
func (o *outputFile) publish() error {
	if o.name == "" {
		return nil
	}
	err := os.Rename(o.file.Name(), o.name)
	if err == nil {
		o.name = ""
	}
	return err
}

// discard removes a file that was not published.
func (o *outputFile) discard() {
	if o.file != nil {
		_ = o.file.Close()
	}
	if o.name != "" {
		_ = os.Remove(o.file.Name())
	}
}

// toFile writes to a file of that name, or to the standard output for "-".
func (a *app) toFile(name string, write func(io.Writer) error) error {
	out, err := a.createOutput(name)
	if err != nil {
		return err
	}
	defer out.discard()
	if err := write(out); err != nil {
		return err
	}
	if err := out.finish(); err != nil {
		return err
	}
	return out.publish()
}
