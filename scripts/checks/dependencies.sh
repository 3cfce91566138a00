#!/usr/bin/env bash
# Checks licences, names and sources of all dependencies against deny.toml, with cargo only. `cargo
# deny check` checks more, but takes minutes to install. scripts/test.sh uses it if installed.
set -euo pipefail
cd "$(dirname "$(realpath "$0")")/../.."

# Prints the entries of a list in deny.toml, one per line.
list() { # KEY
  sed -n "/^$1 = \[/,/^\]/s/^  //p" deny.toml
}

declare -A allowed=() excepted=()
while IFS='"' read -r _ licence _; do allowed[$licence]=1; done < <(list allow)
while IFS='"' read -r _ crate _ licence _; do excepted["$crate $licence"]=1; done < <(list exceptions)

# Evaluates an SPDX expression as arithmetic: each licence becomes 1 or 0.
acceptable() { # CRATE EXPRESSION
  local word sum='' expression=${2//\// OR }
  expression=${expression// WITH /+WITH+}
  expression=${expression//\(/ ( }
  for word in ${expression//)/ ) }; do
    case $word in
      AND) sum+='&&' ;;
      OR) sum+='||' ;;
      '(' | ')') sum+=$word ;;
      *) word=${word//+/ } && sum+=${allowed[$word]:-${excepted["$1 $word"]:-0}} ;;
    esac
  done
  [[ -n $sum ]] && ((sum))
}

licences() {
  local licence crate
  while IFS='|' read -r licence crate; do
    crate=${crate%% *}
    acceptable "$crate" "$licence" || echo "licence of $crate: '$licence' is not allowed"
  done <<<"$packages"
}

bans() {
  local crate reason
  while IFS='"' read -r _ crate _ reason _; do
    ! grep -qx "name = \"$crate\"" Cargo.lock || echo "crate $crate is banned: $reason"
  done < <(list deny)
}

# All crates must come from a single registry, none from git.
sources() {
  local found
  found=$(sed -n 's/^source = "\(.*\)"$/\1/p' Cargo.lock | sort -u)
  [[ $found == registry+* && $found != *$'\n'* ]] || printf 'more than one source: %s\n' "$found"
}

packages=$(cargo tree --workspace --locked --all-features --target all --edges normal,build,dev --prefix none \
  --format '{l}|{p}' | sed -e '/^$/d' -e 's/ (\*)$//' | sort -u)
complaints=$(licences && bans && sources)
if [[ -n $complaints ]]; then
  printf 'dependencies violate deny.toml:\n%s\n' "$complaints" >&2
  exit 1
fi
echo "licences, bans and sources of $(wc -l <<<"$packages") crates match deny.toml"
