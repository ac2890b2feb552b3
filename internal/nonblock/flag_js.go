package nonblock

// Flag is 0, because a browser has no files.
const Flag = 0
