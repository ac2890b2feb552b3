package raftpuzzles

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"leasehold/internal/utf8text"
)

var (
	// curlSwitches matches the flags without a value. Only -L affects the request.
	curlSwitches = regexp.MustCompile(`^(-[sSLifvN]+|--(silent|show-error|location|include|fail|fail-with-body|verbose))$`)
	// curlJoined matches a flag with a value that is joined to switches or to its value, as in -sd or -XPOST.
	curlJoined = regexp.MustCompile(`^(-[sSLifvN]*)([dXHmow])(.*)$`)
	// curlWrites matches the flags without which a request is a GET.
	curlWrites = regexp.MustCompile(`^-([a-zA-Z]*[dXFT]|-data|-json|-request|-form|-upload)`)
	// curlIgnored lists the flags with a value that do not affect the nodes.
	curlIgnored = []string{"-H", "--header", "-o", "--output", "-w", "--write-out", "--noproxy", "--connect-timeout"}
	curlData    = []string{"-d", "--data", "--data-raw", "--data-binary", "--json"}

	// allowedPath excludes the routes that could change the members or the mode, or inject other faults.
	allowedPath = regexp.MustCompile(`^/v1/(acquire|renew|renew-many|release|revoke|timeout|compact)(\?[\w=&./%-]*)?$`)
)

// parseCurl returns no command for a GET.
func parseCurl(args []string) (_ []command, err error) {
	if !slices.ContainsFunc(args, curlWrites.MatchString) {
		return nil, nil
	}
	r := new(request)
	var url string
	for ; len(args) > 0; args = args[1:] {
		arg := args[0]
		if joined := curlJoined.FindStringSubmatch(arg); joined != nil {
			arg, r.follows = "-"+joined[2], r.follows || strings.Contains(joined[1], "L")
			if joined[3] != "" {
				args = slices.Concat([]string{arg, joined[3]}, args[1:])
			}
		}
		switch {
		case curlSwitches.MatchString(arg):
			r.follows = r.follows || arg == "--location" || strings.Contains(arg, "L")
			continue
		case !strings.HasPrefix(arg, "-") && url == "":
			url = arg
			continue
		case !strings.HasPrefix(arg, "-"):
			return nil, fmt.Errorf("curl has a second address, %q; put the body in single quotes", utf8text.Clip(arg))
		case len(args) == 1:
			return nil, fmt.Errorf("the curl flag %q is unknown, or lacks its value", utf8text.Clip(arg))
		case arg == "-X" || arg == "--request":
			r.method = args[1]
		case arg == "-m" || arg == "--max-time":
			if r.timeout, err = parseSeconds(args[1]); err != nil {
				return nil, err
			}
		case slices.Contains(curlData, arg):
			r.body, r.method = args[1], cmp.Or(r.method, http.MethodPost)
		case !slices.Contains(curlIgnored, arg):
			return nil, fmt.Errorf("the check cannot replay the curl flag %q", utf8text.Clip(arg))
		}
		args = args[1:]
	}
	node, path, err := parseAddress(url)
	switch {
	case cmp.Or(r.method, http.MethodGet) == http.MethodGet:
		return nil, nil
	case err != nil:
		return nil, err
	case r.method != http.MethodPost:
		return nil, fmt.Errorf("the check cannot replay the method %q", utf8text.Clip(r.method))
	case !allowedPath.MatchString(path):
		return nil, fmt.Errorf("the check cannot replay requests to %q; it accepts /v1/acquire, /v1/renew, /v1/release and reads", utf8text.Clip(path))
	case strings.HasPrefix(r.body, "@"):
		return nil, errors.New("the check reads no other file; put the body on the line")
	}
	r.path, r.follows = path, r.follows || node == "leader" // as a gateway does
	return []command{{nodes: []string{node}, request: r}}, nil
}

var (
	behindGateway = regexp.MustCompile(`^(?:https?://)?[^/]+/nodes/(n[1-5])(/.*)?$`)
	byPort        = regexp.MustCompile(`^(?:https?://)?[^/,]+:\d*([0-5])(/.*)?$`)
)

// parseAddress returns the node that a URL or a server names, and the path. The host is never used. The last
// digit of a port selects the node, and the digit 0 is the gateway, which stands for the leader.
func parseAddress(address string) (node, path string, err error) {
	if parts := behindGateway.FindStringSubmatch(address); parts != nil {
		return parts[1], parts[2], nil
	}
	parts := byPort.FindStringSubmatch(address)
	if parts == nil {
		return "", "", fmt.Errorf("the address %q does not name one node; for n2, write 127.0.0.1:8002", utf8text.Clip(address))
	}
	if parts[1] == "0" {
		return "leader", parts[2], nil
	}
	return "n" + parts[1], parts[2], nil
}
