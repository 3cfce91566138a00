// The time zone of a program with tables. That of its machine would change with the leader.

/** Makes UTC the local time of this process, unless `TZ` names a zone. Returns a function that undoes that. */
function useUtc() {
  if (process.env.TZ !== undefined) return () => {};
  process.env.TZ = 'UTC';
  // In a container, a mount of /etc/localtime follows its link, and so covers the file of UTC.
  if (new Date().getTimezoneOffset() !== 0) process.env.TZ = 'GMT';
  return () => {
    delete process.env.TZ;
  };
}

module.exports = { useUtc };
