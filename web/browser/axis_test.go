package browser_test

import "testing"

// cutTimes chooses a span, which draws the axis anew, and lists the times that are partly hidden.
const cutTimes = `((seconds) => {
  const span = document.getElementById('span');
  span.value = seconds;
  span.dispatchEvent(new Event('change'));
  const [labels, future] = ['.labels b', '.future'].map((s) => document.querySelector(s).getBoundingClientRect());
  return [...document.querySelectorAll('.axis time:not(:empty)')].filter((time) => {
    const { left, right } = time.getBoundingClientRect();
    return left < labels.right - 2 || right > future.left + 2;
  }).map((time) => time.textContent).join();
})(%s)`

// The times on the axis are whole: none lies under the labels of the lanes, or under "now".
func TestAxis(t *testing.T) {
	c := startCluster(t, 3)
	p := open(t, c.url(c.leader(t))+"/#open=time")
	p.waitForText(t, ".axis time", ":")
	for _, seconds := range []int{10, 60, 300} {
		if cut := eval[string](t, p, cutTimes, seconds); cut != "" {
			t.Errorf("with %d s in sight these times are cut off: %s", seconds, cut)
		}
	}
}
