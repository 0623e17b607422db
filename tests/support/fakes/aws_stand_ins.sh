#!/bin/bash
# Stand-ins for the programs of Amazon Linux 2023 that a machine of enclave/aws/operator.yaml runs.
# The name under which this file is called chooses one. Each refuses arguments that it does not know.
# /cloud has what AWS and the internet would answer, and /cloud/calls gets a line for each call.
#
# Sources: aws/aws-nitro-enclaves-cli 1.5.0 (bootstrap/nitro-enclaves-allocator, src/main.rs, json_output.rs),
# amazonlinux/amazon-ec2-utils (ec2-metadata), aws/aws-cli (configure/exportcreds.py), systemd.service(5).
set -euo pipefail
program=${0##*/}
echo "$program $*" >> /cloud/calls
fail() { echo "$program: $*" >&2; exit 1; }
[[ ! -e /cloud/down/$program ]] || fail "no answer"

stand_dnf() {
    [[ "$1 $2" = "install -y" ]] || fail "unknown: $*"
    [[ " $* " = *" aws-nitro-enclaves-cli "* ]] || return 0
    mkdir -p /etc/nitro_enclaves
    printf '%s\n' [Service] Type=oneshot RemainAfterExit=true ExecStart=nitro-enclaves-allocator \
        [Install] WantedBy=multi-user.target > /etc/systemd/system/nitro-enclaves-allocator.service
}

# AWS's allocator skips comments, and every line before "---".
stand_nitro-enclaves-allocator() {
    local line begun= memory_mib= cpu_count=
    while read -r line; do
        if [[ $line = --- ]]; then begun=yes; continue; fi
        [[ $begun && $line != \#* ]] || continue
        [[ $line =~ ^(memory_mib|cpu_count):\ +([0-9]+)$ ]] || fail "unexpected: $line"
        local "${BASH_REMATCH[1]}=${BASH_REMATCH[2]}"
    done < /etc/nitro_enclaves/allocator.yaml
    [[ $memory_mib ]] || fail "Config error: missing memory reservation"
    [[ $cpu_count ]] || fail "Config error: missing CPU reservation"
    echo "$memory_mib $cpu_count" > /run/allocated
}

stand_nitro-cli() {
    if [[ $* = "terminate-enclave --all" ]]; then echo "[]"; return; fi
    [[ $1 = run-enclave ]] || fail "unknown: $*"
    local cid cpus memory image free_memory free_cpus
    shift
    while (($#)); do
        case $1 in
            --enclave-cid) cid=$2 ;; --cpu-count) cpus=$2 ;; --memory) memory=$2 ;; --eif-path) image=$2 ;;
            *) fail "unexpected argument $1" ;;
        esac
        shift 2
    done
    read -r free_memory free_cpus < /run/allocated
    ((memory <= free_memory && cpus <= free_cpus && cid > 3)) || fail "not allocated"
    [[ -s $image ]] || fail "no image $image"
    echo "Start allocating memory..." >&2
    (sleep 0.1; echo "the enclave ended" >> /cloud/calls) &> /dev/null &  # the process that it leaves behind
    printf '{\n  "EnclaveID": "i-0abc-enc1",\n  "ProcessID": %s,\n  "EnclaveCID": %s\n}\n' $! "$cid"
}

# It succeeds even if it has no value, and prints a label unless it is quiet.
stand_ec2-metadata() {
    case $* in
        "--quiet --availability-zone") ;; --availability-zone) printf "placement: " ;; *) fail "unknown: $*" ;;
    esac
    cat /cloud/zone 2> /dev/null || echo not available
}

stand_aws() {
    [[ ${AWS_DEFAULT_REGION-} ]] || fail "You must specify a region."
    case $* in
        "s3 sync "*) shift 2; s3_sync "$@" ;;
        "configure export-credentials --format process") cat /cloud/credentials ;;
        "secretsmanager get-secret-value --secret-id $(< /cloud/secret-arn) --query SecretString --output text") cat /cloud/secret ;;
        "cloudwatch put-metric-data --namespace "*" --metric-name "*" --value "[01]" --dimensions "*=*) ;;
        *) fail "unknown: $*" ;;
    esac
}

# S3 has no modes, so the umask decides. A prefix without objects is no error.
s3_sync() {
    local delete= excluded= places=() from to name
    while (($#)); do
        case $1 in
            --delete) delete=yes ;; --exclude) excluded=$2; shift ;; --exact-timestamps | --only-show-errors) ;;
            -*) fail "Unknown options: $1" ;; *) places+=("$1") ;;
        esac
        shift
    done
    from=/cloud/s3/${places[0]#s3://} to=${places[1]}
    mkdir -p "$to"
    [[ -z $delete ]] || find "$to" -type f -delete
    [[ -d $from ]] || return 0
    find "$from" -type f -printf '%P\n' | while read -r name; do
        [[ $name = $excluded ]] || { mkdir -p "$(dirname "$to/$name")"; cat "$from/$name" > "$to/$name"; }
    done
}

stand_curl() {
    [[ $* =~ ^--fail\ .*\ --output\ ([^ ]+)\ https://([^ ]+)$ ]] || fail "unknown: $*"
    cat "/cloud/https/${BASH_REMATCH[2]}" > "${BASH_REMATCH[1]}"
}

# The environment that it makes has the package under test.
stand_python3.13() {
    [[ "$1 $2 $3" = "-m venv --clear" ]] || fail "unknown: $*"
    mkdir -p "$4/bin"
    ln -sf /usr/local/sbin/pip "$4/bin/pip"
    printf '#!/bin/sh\nexec "%s" "$@"\n' "$(< /cloud/python)" > "$4/bin/python"
    printf '#!/bin/sh\nexec "%s/grail" "$@"\n' "$(dirname "$(< /cloud/python)")" > "$4/bin/grail"
    chmod +x "$4/bin/python" "$4/bin/grail"
}
stand_pip() { [[ $1 = install && -s ${!#} ]] || fail "cannot install: $*"; }

# The sandbox has one user, who stands for root and for grail.
stand_useradd() {
    [[ $* =~ --create-home\ --home-dir\ ([^ ]+) ]] || fail "unknown: $*"
    ! grep -q "^${!#}:" /etc/passwd || fail "user '${!#}' already exists"
    echo "${!#}:x:990:990::${BASH_REMATCH[1]}:/sbin/nologin" >> /etc/passwd
    mkdir -p "${BASH_REMATCH[1]}"
}
home_of() { getent passwd "$1" | cut -d: -f6; }
stand_runuser() { [[ "$1 $3" = "-u --" ]] || fail "unknown: $*"; local home; home=$(home_of "$2"); HOME=$home exec "${@:4}"; }
stand_sync() { :; }

# It runs oneshot units. Of other units it notes that they were started; `systemctl execute` runs one.
# `systemctl boot` starts the enabled units, as a reboot does.
stand_systemctl() {
    local units=/etc/systemd/system name
    case $1 in
        daemon-reload) ;;
        enable)
            [[ $2 = --now && $(setting "${!#}" WantedBy) = multi-user.target ]] || fail "cannot enable: $*"
            echo "${!#}" >> /etc/enabled
            if [[ $3 = --no-block ]]; then "$0" restart "${!#}" || true; else "$0" restart "${!#}"; fi ;;
        boot) for name in $(< /etc/enabled); do "$0" restart "$name"; done ;;
        restart)
            for name in "${@:2}"; do
                [[ -e $units/$name ]] || fail "Unit $name not found."
                [[ $(setting "$name" Type) != oneshot ]] || "$0" execute "$name"
                echo "$name" >> /run/active
            done ;;
        execute) execute "$2" ;;
        show)
            [[ $2 = --property=ActiveState,ActiveEnterTimestampMonotonic ]] || fail "unknown: $*"
            if grep -qx "$3.service" /run/active; then echo ActiveState=active; else echo ActiveState=inactive; fi
            echo ActiveEnterTimestampMonotonic=0 ;;
        *) fail "unknown: $*" ;;
    esac
}
setting() { sed -e :a -e '/\\$/{N;s/\\\n/ /;ba}' "/etc/systemd/system/$1" | sed -n "s/^$2=//p"; }

# A unit gets no variable of its caller, and no shell reads its commands.
execute() {
    local given=("PATH=$PATH") file user folder command
    set -f
    file=$(setting "$1" EnvironmentFile) user=$(setting "$1" User) folder=$(setting "$1" WorkingDirectory)
    [[ -z $file ]] || given+=($(< "$file"))
    [[ -z $user ]] || given+=("HOME=$(home_of "$user")")
    cd "${folder:-/}"
    umask 022
    while read -r command; do
        [[ $command != *[\$%\"\']* ]] || fail "this stand-in does not expand: $command"
        env -i "${given[@]}" $command < /dev/null
    done < <(setting "$1" ExecStart)
}

"stand_$program" "$@"
