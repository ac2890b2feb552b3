package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"leasehold/internal/textfile"
)

// Every PEM file is read here. The standard library skips a block that it cannot decode, so a
// file of two CAs would silently lose one of them.

const (
	beginMarker = "-----BEGIN"
	endMarker   = "-----END"
)

// block is a PEM block, with the number of the line on which it begins.
type block struct {
	*pem.Block
	line int
}

// ParseCAs returns the certificates in the contents of a PEM file. It accepts byte-order marks,
// any line ending, indentation, and files that were concatenated without a line break. It fails
// if any block is damaged. The name of the file is used in errors.
func ParseCAs(name string, text []byte) (*x509.CertPool, error) {
	all, err := parseCertificates(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return poolOf(all), nil
}

func poolOf(all []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range all {
		pool.AddCert(c)
	}
	return pool
}

// parsePair returns a certificate with its private key, and the chain that begins with it.
func parsePair(certName string, cert []byte, keyName string, key []byte) (tls.Certificate, []*x509.Certificate, error) {
	chain, err := parseCertificates(cert)
	if err != nil {
		return tls.Certificate{}, nil, fmt.Errorf("%s: %w", certName, err)
	}
	private, err := findPrivateKey(key)
	if err != nil {
		return tls.Certificate{}, nil, fmt.Errorf("%s: %w", keyName, err)
	}
	var normalized []byte
	for _, c := range chain {
		normalized = append(normalized, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	pair, err := tls.X509KeyPair(normalized, pem.EncodeToMemory(private))
	if err != nil {
		return tls.Certificate{}, nil, fmt.Errorf("cannot use the key in %s with the first certificate in %s: %w", keyName, certName, err)
	}
	return pair, chain, nil
}

// parseCertificates returns at least one certificate. It skips blocks of other kinds, because one
// file may hold both a certificate and its key.
func parseCertificates(text []byte) ([]*x509.Certificate, error) {
	blocks, err := decodeBlocks(text)
	if err != nil {
		return nil, err
	}
	var all []*x509.Certificate
	for _, b := range blocks {
		switch {
		case b.Type == "CERTIFICATE":
			c, err := x509.ParseCertificate(b.Bytes)
			if err != nil {
				return nil, fmt.Errorf("line %d: invalid certificate: %w", b.line, err)
			}
			all = append(all, c)
		case strings.HasSuffix(b.Type, " CERTIFICATE"), b.Type == "PKCS7":
			return nil, fmt.Errorf("line %d: a block of type %s is not supported; convert it to CERTIFICATE", b.line, b.Type)
		}
	}
	if len(all) == 0 {
		return nil, errors.New("the file contains no PEM certificate")
	}
	return all, nil
}

// findPrivateKey returns the first private key in a file.
func findPrivateKey(text []byte) (*pem.Block, error) {
	blocks, err := decodeBlocks(text)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(blocks, func(b block) bool { return strings.HasSuffix(b.Type, "PRIVATE KEY") })
	if i < 0 {
		return nil, errors.New("the file contains no PEM private key")
	}
	key := blocks[i].Block
	if key.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(key.Headers["Proc-Type"], "ENCRYPTED") {
		return nil, errors.New("the private key is protected by a password; write a copy without one by running: openssl pkey -in FILE -out COPY")
	}
	return key, nil
}

// decodeBlocks returns all blocks of a file, or an error with the line of the first damaged one.
// Errors never quote the text, which may be a private key.
func decodeBlocks(text []byte) ([]block, error) {
	lines, err := splitLines(text)
	if err != nil {
		return nil, err
	}
	var blocks []block
	var open []byte // the block so far, or nil between blocks
	begin := 0      // the line on which it begins
	for i, whole := range lines {
		for line := range strings.SplitSeq(strings.ReplaceAll(whole, "-----"+beginMarker, "-----\n"+beginMarker), "\n") {
			switch {
			case line == "" || whole[0] == '#':
			case open != nil:
				open = append(open, line+"\n"...)
				if !strings.Contains(line, "-----") {
					continue
				}
				b, _ := pem.Decode(open)
				if b == nil {
					return nil, fmt.Errorf("line %d: the PEM block that begins here is damaged", begin)
				}
				blocks, open = append(blocks, block{b, begin}), nil
			case strings.HasPrefix(line, beginMarker) && !strings.Contains(line, endMarker):
				open, begin = []byte(line+"\n"), i+1
			case strings.Contains(line, beginMarker), strings.Contains(line, endMarker):
				return nil, fmt.Errorf("line %d: a PEM block needs a BEGIN line and an END line, with nothing else on them", i+1)
			}
		}
	}
	if open != nil {
		return nil, fmt.Errorf("line %d: the PEM block that begins here has no END line", begin)
	}
	return blocks, nil
}

// splitLines returns the lines of a text file without the white space around them. Concatenation
// can leave a byte-order mark, or another encoding, in the middle of a file.
func splitLines(text []byte) ([]string, error) {
	if bytes.HasPrefix(text, []byte{0x30, 0x81}) || bytes.HasPrefix(text, []byte{0x30, 0x82}) { // an ASN.1 sequence
		return nil, errors.New("the file is binary (DER or PKCS #12); convert it to PEM")
	}
	text = textfile.Decode(text)
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n", "\ufeff", "").Replace(string(text)), "\n")
	for i, line := range lines {
		// The dashes of a BEGIN line turn into these characters if they are read in the wrong encoding, or
		// one byte late. Without this check, that block would be ignored like a comment.
		if strings.ContainsAny(line, "\x00\u2d2d\u2d00") {
			return nil, fmt.Errorf("line %d is binary, or mixes UTF-8 and UTF-16; save the whole file as PEM in UTF-8", i+1)
		}
		lines[i] = strings.TrimSpace(line)
	}
	return lines, nil
}
