# shellcheck shell=sh
# Sells a seat for each command. The file $1 can replace the settings below; it is read at the start.
# As --settings=FILE, it is no file of the program.
set -- "${1#--settings=}"
seats=1000
before_command() { :; }
before_restore() { :; }
can_save() { :; }
# shellcheck source=/dev/null
. "$1"

sold=0
while read -r line; do
    id=${line#'{"id":'}
    answer='"state":null'
    case $line in
    *'"op":"apply"'*)
        results=
        while rest=${line#*'"command":'} && [ "$rest" != "$line" ]; do
            line=$rest
            before_command
            [ "$sold" -ge "$seats" ] || sold=$((sold + 1))
            results=$results,$sold
        done
        answer="\"results\":[${results#,}]"
        ;;
    *'"op":"query"'*) answer="\"result\":$sold" ;;
    *'"op":"snapshot"'*)
        answer="\"state\":$sold"
        can_save || answer='"error":"out of paper"'
        ;;
    *'"op":"restore"'*)
        before_restore
        sold=${line#*'"state":'}
        sold=${sold%%[,\}]*}
        ;;
    esac
    echo "{\"id\":${id%%,*},$answer}"
done
