package wire

// ControlRequest is the body of POST /v1/control.
type ControlRequest struct {
	Node   string `json:"node"`
	Action string `json:"action"` // "kill", "pause", "resume", "start", "status"
}

// Control is the response to POST /v1/control.
type Control struct {
	Node   string `json:"node"`
	Action string `json:"action"`
	State  string `json:"state"`  // the process after the action: "running", "paused", "dead", "stopped"
	Output string `json:"output"` // what the script printed
}
