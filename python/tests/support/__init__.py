"""What several tests share: clusters, programs, servers, and the inputs of the judges. It has no tests."""
