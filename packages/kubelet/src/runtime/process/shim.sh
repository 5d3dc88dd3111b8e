#!/bin/sh
# Usage: sh shim.sh DIR [stdin|'' [SCRIPT]]
#
# Runs one container by executing DIR/run in a new session. With `stdin`, clients can attach to its input. With SCRIPT, the
# path of script(1), it gets a TTY. Output is kept in DIR/stdout.N and DIR/stderr.N until the kubelet moves it to the log.
# The shim does not depend on the kubelet, so the container survives kubelet restarts. Files appear in this order: pid (the
# process's /proc/PID/stat line, written by run), exit (the exit status), drained (all output is in the segments).
cd "$1" || exit 1
umask 077

# Open both ends of each FIFO before forking: opening one end blocks until the other is opened, which is forever if that process
# is killed first. Descriptors 3 and 5 are the read ends, 4 and 6 the write ends; 7 only keeps these opens from blocking.
rm -f stdout.pipe stderr.pipe
mkfifo stdout.pipe stderr.pipe || exit 1
exec 7<>stdout.pipe 3<stdout.pipe 4>stdout.pipe
exec 7<>stderr.pipe 5<stderr.pipe 6>stderr.pipe 7>&-
rm -f stdout.pipe stderr.pipe

# Backpressure: if the segments hold more than 1 MiB, waits until the kubelet has deleted all but the last. The pipe then fills, and
# the container's writes block. Polling slows down after a second, since the kubelet may be stopped.
await_kubelet() {
  [ -e "$1.$((n - 2))" ] && [ "$(cat "$1".* 2>/dev/null | wc -c)" -gt 1048576 ] || return
  polls=0
  while [ -e "$1.$((n - 2))" ] && [ ! -e exit ]; do
    polls=$((polls + 1))
    if [ "$polls" -le 100 ]; then sleep 0.01; else sleep 0.5; fi
  done
}

# Copies each read to a segment file unbuffered. A segment has 256 reads, so at most 1 MiB.
# Output that cannot be written, as on a full disk, is dropped: closing the pipe would kill the container with SIGPIPE.
# After the exit, one more segment takes what is left in the pipe. A process that has escaped the container cannot write more.
# Descriptors are closed with `exec`: with a redirection on the call, the shell would keep copies of the write ends.
spool() {
  exec 3<&- 4>&- 5<&- 6>&-
  n=0
  last=
  while [ -z "$last" ]; do
    await_kubelet "$1"
    [ ! -e exit ] || last=true
    if dd bs=4096 count=256 of="$1.$n" 2>/dev/null; then
      [ -s "$1.$n" ] || break
    elif ! true 2>/dev/null >>"$1.$n"; then
      # dd has read nothing, because it could not create the segment.
      [ "$(dd bs=16384 count=1 2>/dev/null | wc -c)" -gt 0 ] || break
    fi
    if [ -s "$1.$n" ]; then n=$((n + 1)); fi
  done
}
(exec <&3; spool stdout) &
(exec <&5; spool stderr) &
exec 3<&- 5<&-

input=/dev/null
holder=
if [ "$2" = stdin ]; then
  rm -f stdin.pipe
  mkfifo stdin.pipe || exit 1
  # Keeps the pipe open while no client is attached. Killing this process closes the container's stdin.
  sleep 2147483647 >stdin.pipe 4>&- 6>&- &
  holder=$!
  echo "$holder" >holder
  input=stdin.pipe
fi

# Run in the foreground, because a shell's background commands ignore SIGINT and SIGQUIT.
if [ -n "$3" ]; then
  "$3" -q -e -f -c 'exec /bin/sh ./run' /dev/null <"$input" >&4 2>&6 4>&- 6>&-
else
  setsid /bin/sh ./run <"$input" >&4 2>&6 4>&- 6>&-
fi
echo $? >exit
exec 4>&- 6>&-
[ -z "$holder" ] || kill -9 "$holder" 2>/dev/null
rm -f stdin.pipe
wait
: >drained
