package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
)

// outputFile writes to NAME.unfinished and renames it to NAME when it is complete. The standard output, pipes and devices are written directly.
type outputFile struct {
	*bufio.Writer
	file      *os.File // nil for the standard output
	finalName string   // empty if the file is written in place or is already published
}

// createOutput starts a file, or the standard output for "-". The caller must call discard.
func (a *app) createOutput(name string) (*outputFile, error) {
	if name == "" || name == "-" {
		return &outputFile{Writer: bufio.NewWriterSize(a.data(), 64<<10)}, nil
	}
	o := &outputFile{finalName: name}
	var err error
	if info, statErr := os.Stat(name); statErr == nil && !info.Mode().IsRegular() { // a rename would replace the pipe or the device
		o.finalName = ""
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
	if err == nil && o.finalName != "" {
		err = errors.Join(o.file.Sync(), o.file.Close())
	}
	if err != nil && o.file != nil {
		return fmt.Errorf("output: %w", err)
	}
	return err
}

// publish renames a finished file to its final name.
func (o *outputFile) publish() error {
	if o.finalName == "" {
		return nil
	}
	err := os.Rename(o.file.Name(), o.finalName)
	if err == nil {
		o.finalName = ""
	}
	return err
}

// discard removes a file that was not published.
func (o *outputFile) discard() {
	if o.file != nil {
		_ = o.file.Close()
	}
	if o.finalName != "" {
		_ = os.Remove(o.file.Name())
	}
}

// toFile calls write with an outputFile and publishes it on success. The name "-" stands for the standard output.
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
