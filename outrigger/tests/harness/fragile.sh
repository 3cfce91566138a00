# Counts commands. A command that contains "crash" ends the program.
count=0
while read -r line; do
    id=${line#'{"id":'}
    id=${id%%,*}
    case $line in
    *'"op":"apply"'*'crash'*)
        echo "cannot apply this" >&2
        exit 1
        ;;
    *'"op":"apply"'*)
        results=
        while rest=${line#*'"command":'} && [ "$rest" != "$line" ]; do
            line=$rest
            count=$((count + 1))
            results=$results,$count
        done
        answer="\"results\":[${results#,}]"
        ;;
    *'"op":"query"'*) answer="\"result\":$count" ;;
    *'"op":"snapshot"'*) answer="\"state\":$count" ;;
    *'"op":"restore"'*)
        count=${line#*'"state":'}
        count=${count%%[,\}]*}
        answer='"state":null'
        ;;
    *) answer='"state":null' ;;
    esac
    echo "{\"id\":$id,$answer}"
done
