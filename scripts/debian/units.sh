#!/bin/sh
# Prints "UNIT DATA-DIR" for each system unit that naru manages and that runs this package.
for file in /etc/systemd/system/naru*.service; do
  if head -n 1 "$file" 2>/dev/null | grep -q '^# Managed by naru' && grep -q '^ExecStart=/usr/lib/naru/' "$file"; then
    printf '%s %s\n' "${file##*/}" "$(sed -n 's/%%/%/g; s,^ConditionPathExists=\(.*\)/[^/]*$,\1,p' "$file")"
  fi
done
