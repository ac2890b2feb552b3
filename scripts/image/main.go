// Command image writes a container image that contains only leasehold. It needs neither a base
// image nor Docker:
//
//	go run ./scripts/image --arch amd64 --tag leasehold:v1.0.0 --out leasehold.image.tar BINARY [LICENSES]
//
// The output is both an OCI layout and a Docker archive. The two formats refer to the same blobs,
// OCI from index.json and Docker from manifest.json:
//
//	index.json ──▶ manifest ──▶ config, layer ◀── manifest.json
package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
)

// user is the ID under which the program runs, chosen so that no account on the host has it. This
// user owns the directory /data, and therefore also a new volume that is mounted there.
const user = 65532

type object = map[string]any

func main() {
	arch := flag.String("arch", "amd64", "`GOARCH` of the binary")
	tag := flag.String("tag", "leasehold:dev", "the `NAME:TAG` of the image")
	out := flag.String("out", "image.tar", "the `FILE` to write")
	made := flag.Int64("time", 0, "the creation time, in `SECONDS` since 1970")
	flag.Parse()
	if flag.NArg() < 1 || flag.NArg() > 2 {
		fmt.Fprintln(os.Stderr, "usage: image [flags] BINARY [LICENSES]")
		os.Exit(2)
	}
	var files [][]byte
	for _, name := range flag.Args() {
		content, err := os.ReadFile(name)
		if err != nil {
			fail(err)
		}
		files = append(files, content)
	}
	image, err := build(*arch, *tag, time.Unix(*made, 0).UTC(), files)
	if err == nil {
		err = os.WriteFile(*out, image, 0o644)
	}
	if err != nil {
		fail(err)
	}
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, "image:", err)
	os.Exit(1)
}

// build assembles an image. files contains the binary and, optionally, the license texts.
func build(arch, tag string, made time.Time, files [][]byte) ([]byte, error) {
	layer := archive{made: made}
	layer.add(tar.Header{Name: "data/", Mode: 0o700, Uid: user, Gid: user}, nil)
	for i, name := range []string{"leasehold", "LICENSES"}[:len(files)] {
		layer.add(tar.Header{Name: name, Mode: int64(0o755 &^ (0o111 * i))}, files[i])
	}
	// Container runtimes put /usr/bin on the PATH of an image that does not set the variable.
	layer.add(tar.Header{Name: "usr/", Mode: 0o755}, nil)
	layer.add(tar.Header{Name: "usr/bin/", Mode: 0o755}, nil)
	layer.add(tar.Header{Name: "usr/bin/leasehold", Mode: 0o777, Typeflag: tar.TypeSymlink, Linkname: "../../leasehold"}, nil)
	plain, err := layer.close()
	if err != nil {
		return nil, err
	}
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	if _, err := z.Write(plain); err != nil {
		return nil, err
	}
	if err := z.Close(); err != nil {
		return nil, err
	}

	image := archive{made: made}
	image.add(tar.Header{Name: "oci-layout", Mode: 0o644}, marshal(object{"imageLayoutVersion": "1.0.0"}))
	layerBlob := image.blob("application/vnd.oci.image.layer.v1.tar+gzip", packed.Bytes())
	config := image.blob("application/vnd.oci.image.config.v1+json", marshal(object{
		"created": made, "architecture": arch, "os": "linux",
		"config": object{
			"User": fmt.Sprint(user), "Entrypoint": []string{"/leasehold"}, "WorkingDir": "/data", "Volumes": object{"/data": object{}},
		},
		"rootfs": object{"type": "layers", "diff_ids": []string{digest(plain)}},
	}))
	manifest := image.blob("application/vnd.oci.image.manifest.v1+json", marshal(object{
		"schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json", "config": config, "layers": []object{layerBlob},
	}))
	_, version, _ := strings.Cut(tag, ":")
	manifest["annotations"] = object{"org.opencontainers.image.ref.name": version, "io.containerd.image.name": "docker.io/library/" + tag}
	image.add(tar.Header{Name: "index.json", Mode: 0o644}, marshal(object{"schemaVersion": 2, "manifests": []object{manifest}}))
	image.add(tar.Header{Name: "manifest.json", Mode: 0o644}, marshal([]object{
		{"Config": path(config), "RepoTags": []string{tag}, "Layers": []string{path(layerBlob)}},
	}))
	return image.close()
}

// archive is a tar file whose entries all have the same timestamp. It collects errors, and close
// returns them.
type archive struct {
	made time.Time
	data bytes.Buffer
	tar  *tar.Writer
	err  error
}

func (a *archive) add(h tar.Header, content []byte) {
	if a.tar == nil {
		a.tar = tar.NewWriter(&a.data)
	}
	h.Size, h.ModTime = int64(len(content)), a.made
	a.err = errors.Join(a.err, a.tar.WriteHeader(&h))
	_, err := io.Copy(a.tar, bytes.NewReader(content))
	a.err = errors.Join(a.err, err)
}

// blob adds a file that is named after its hash, and returns the OCI descriptor of that file.
func (a *archive) blob(mediaType string, content []byte) object {
	descriptor := object{"mediaType": mediaType, "digest": digest(content), "size": len(content)}
	a.add(tar.Header{Name: path(descriptor), Mode: 0o644}, content)
	return descriptor
}

func (a *archive) close() ([]byte, error) {
	err := errors.Join(a.err, a.tar.Close())
	return a.data.Bytes(), err
}

func path(descriptor object) string {
	return "blobs/sha256/" + strings.TrimPrefix(descriptor["digest"].(string), "sha256:")
}

func digest(content []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(content)) }

func marshal(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		fail(err)
	}
	return text
}
