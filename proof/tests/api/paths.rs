// Written by scripts/checks/record-api.py. Never change or remove a line.
{
use member::codec as _;
use member::codec::Codec as _;
use member::codec::DatagramError as _;
use member::codec::MAX_DATAGRAM_BYTES as _;
use member::codec::PLAIN_OVERHEAD_BYTES as _;
use member::codec::SEALED_OVERHEAD_BYTES as _;
use member::codec::VERSION as _;
use member::codec::cluster_of as _;
use member::daemon as _;
use member::daemon::Daemon as _;
use member::daemon::DaemonError as _;
use member::encryption as _;
use member::encryption::Key as _;
use member::encryption::KeyId as _;
use member::encryption::KeyRing as _;
use member::encryption::NONCE_BYTES as _;
use member::encryption::TAG_BYTES as _;
use member::key as _;
use member::key::Key as _;
use member::key::KeyId as _;
use member::key::KeyRing as _;
use member::key::NONCE_BYTES as _;
use member::key::TAG_BYTES as _;
use member::main as _;
use member::seeds as _;
use member::seeds::Resolved as _;
use member::seeds::Resolver as _;
use member::seeds::Seed as _;
use member::seeds::SeedError as _;
use member::settings as _;
use member::settings::Config as _;
use member::settings::Flags as _;
use member::store as _;
use member::store::Saved as _;
use member::store::Store as _;
use member::store::StoreError as _;
use member::swim as _;
use member::swim::Datagram as _;
use member::swim::DropReason as _;
use member::swim::Event as _;
use member::swim::Incarnation as _;
use member::swim::MalformedBody as _;
use member::swim::MemberId as _;
use member::swim::Output as _;
use member::swim::Profile as _;
use member::swim::Settings as _;
use member::swim::Start as _;
use member::swim::Status as _;
use member::swim::Swim as _;
use member::swim::member as _;
use member::swim::member::Incarnation as _;
use member::swim::member::MAX_NAME_BYTES as _;
use member::swim::member::MemberId as _;
use member::swim::member::Profile as _;
use member::swim::member::Status as _;
use member::swim::message as _;
use member::swim::message::BodyWriter as _;
use member::swim::message::Envelope as _;
use member::swim::message::MalformedBody as _;
use member::swim::message::Message as _;
use member::swim::message::Update as _;
use member::swim::message::decode_body as _;
use member::swim::settings as _;
use member::swim::settings::DEAD_RETRIES as _;
use member::swim::settings::FORGET_AFTER_MS as _;
use member::swim::settings::GOSSIP_FANOUT as _;
use member::swim::settings::GOSSIP_INTERVAL_MS as _;
use member::swim::settings::INDIRECT_PROBES as _;
use member::swim::settings::ISOLATED_INTERVAL_MS as _;
use member::swim::settings::MAX_MEMBERS as _;
use member::swim::settings::MAX_RELAYS as _;
use member::swim::settings::MAX_SYNC_ANSWERS_PER_SECOND as _;
use member::swim::settings::MAX_SYNC_DATAGRAMS as _;
use member::swim::settings::PAUSE_THRESHOLD_MS as _;
use member::swim::settings::SYNC_INTERVAL_MS as _;
use member::swim::settings::Settings as _;
use member::swim::settings::retransmits as _;
use member::view as _;
use member::view::view_of as _;
use protocol::client as _;
use protocol::client::Answer as _;
use protocol::client::ChangeSession as _;
use protocol::client::ClientService as _;
use protocol::client::ClientServiceClient as _;
use protocol::client::ClientServiceRequest as _;
use protocol::client::ClientServiceResponse as _;
use protocol::client::ClientServiceStub as _;
use protocol::client::CommandId as _;
use protocol::client::CommittedEntry as _;
use protocol::client::EntryKind as _;
use protocol::client::JoinResponse as _;
use protocol::client::LeaderHint as _;
use protocol::client::LogFilter as _;
use protocol::client::MAX_COMMAND_BYTES as _;
use protocol::client::MemberStatus as _;
use protocol::client::NO_ROOM as _;
use protocol::client::NodeStatus as _;
use protocol::client::OpenSession as _;
use protocol::client::Outcome as _;
use protocol::client::Query as _;
use protocol::client::QueryError as _;
use protocol::client::SESSION_WINDOW as _;
use protocol::client::ServeClientService as _;
use protocol::client::SessionChange as _;
use protocol::client::SessionOpened as _;
use protocol::client::Submit as _;
use protocol::client::SubmitError as _;
use protocol::client::Submitted as _;
use protocol::client::Watch as _;
use protocol::client::WatchError as _;
use protocol::client::WatchResponse as _;
use protocol::client::backups as _;
use protocol::client::backups::BackupNote as _;
use protocol::client::backups::Backups as _;
use protocol::client::backups::age_text as _;
use protocol::client::batch as _;
use protocol::client::batch::Call as _;
use protocol::client::batch::MAX_BATCH_ITEMS as _;
use protocol::client::batch::RECENT_VERSION as _;
use protocol::client::batch::Receiver as _;
use protocol::client::batch::Reply as _;
use protocol::client::batch::Sender as _;
use protocol::client::batch::VERSION as _;
use protocol::client::batch::connect as _;
use protocol::client::batch::serve as _;
use protocol::client::batch::split as _;
use protocol::client::connect as _;
use protocol::client::decisions as _;
use protocol::client::decisions::Decision as _;
use protocol::client::decisions::What as _;
use protocol::client::effects as _;
use protocol::client::effects::EffectsAnswer as _;
use protocol::client::effects::EffectsRequest as _;
use protocol::client::effects::EffectsStatus as _;
use protocol::client::effects::MAX_SHOWN_EFFECTS as _;
use protocol::client::effects::WaitingEffect as _;
use protocol::client::health as _;
use protocol::client::health::Comparison as _;
use protocol::client::health::Health as _;
use protocol::client::health::HealthService as _;
use protocol::client::health::HealthServiceClient as _;
use protocol::client::health::HealthServiceRequest as _;
use protocol::client::health::HealthServiceResponse as _;
use protocol::client::health::HealthServiceStub as _;
use protocol::client::health::MonitorService as _;
use protocol::client::health::MonitorServiceClient as _;
use protocol::client::health::MonitorServiceRequest as _;
use protocol::client::health::MonitorServiceResponse as _;
use protocol::client::health::MonitorServiceStub as _;
use protocol::client::health::ServeHealthService as _;
use protocol::client::health::ServeMonitorService as _;
use protocol::client::health::Topic as _;
use protocol::client::health::connect as _;
use protocol::client::health::connect_monitor as _;
use protocol::client::health::serve as _;
use protocol::client::introduction as _;
use protocol::client::introduction::Introduction as _;
use protocol::client::introduction::IntroductionError as _;
use protocol::client::introduction::MAX_PEERS as _;
use protocol::client::introduction::MEMBER_NOT_USED as _;
use protocol::client::operation as _;
use protocol::client::operation::Operate as _;
use protocol::client::operation::Operation as _;
use protocol::client::operation::OperationError as _;
use protocol::client::operation::OperationOutcome as _;
use protocol::client::overview as _;
use protocol::client::overview::CommandRow as _;
use protocol::client::overview::LogLine as _;
use protocol::client::overview::MAX_ROWS as _;
use protocol::client::overview::Machine as _;
use protocol::client::overview::NodeRow as _;
use protocol::client::overview::Overview as _;
use protocol::client::overview::SECONDS as _;
use protocol::client::overview::Second as _;
use protocol::client::overview::StoreSize as _;
use protocol::client::overview::Verdict as _;
use protocol::client::overview::size_text as _;
use protocol::client::recent as _;
use protocol::client::recent::NO_LEADER as _;
use protocol::client::recent::RecentAnswer as _;
use protocol::client::recent::RecentQuery as _;
use protocol::client::serve as _;
use protocol::etcd as _;
use protocol::etcd::Call as _;
use protocol::etcd::History as _;
use protocol::etcd::HistoryPart as _;
use protocol::etcd::HistoryRequest as _;
use protocol::etcd::Json as _;
use protocol::etcd::KeyRange as _;
use protocol::etcd::LEVEL as _;
use protocol::etcd::MAX_TTL_S as _;
use protocol::etcd::Operation as _;
use protocol::etcd::Place as _;
use protocol::etcd::RangePart as _;
use protocol::etcd::Refusal as _;
use protocol::etcd::Request as _;
use protocol::etcd::changes_to_json as _;
use protocol::etcd::messages as _;
use protocol::etcd::messages::AlarmAction as _;
use protocol::etcd::messages::AlarmRequest as _;
use protocol::etcd::messages::AuthenticateRequest as _;
use protocol::etcd::messages::AuthenticateResponse as _;
use protocol::etcd::messages::CampaignResponse as _;
use protocol::etcd::messages::CompactionRequest as _;
use protocol::etcd::messages::Compare as _;
use protocol::etcd::messages::CompareResult as _;
use protocol::etcd::messages::CompareTarget as _;
use protocol::etcd::messages::DeleteRangeRequest as _;
use protocol::etcd::messages::DeleteRangeResponse as _;
use protocol::etcd::messages::Done as _;
use protocol::etcd::messages::Empty as _;
use protocol::etcd::messages::Event as _;
use protocol::etcd::messages::EventType as _;
use protocol::etcd::messages::Filter as _;
use protocol::etcd::messages::HashRequest as _;
use protocol::etcd::messages::HashResponse as _;
use protocol::etcd::messages::KeyValue as _;
use protocol::etcd::messages::LeaderKey as _;
use protocol::etcd::messages::LeaderRequest as _;
use protocol::etcd::messages::LeaderResponse as _;
use protocol::etcd::messages::LeaseGrantRequest as _;
use protocol::etcd::messages::LeaseKeepAliveRequest as _;
use protocol::etcd::messages::LeaseLeasesRequest as _;
use protocol::etcd::messages::LeaseLeasesResponse as _;
use protocol::etcd::messages::LeaseResponse as _;
use protocol::etcd::messages::LeaseRevokeRequest as _;
use protocol::etcd::messages::LeaseStatus as _;
use protocol::etcd::messages::LeaseTimeToLiveRequest as _;
use protocol::etcd::messages::LeaseTimeToLiveResponse as _;
use protocol::etcd::messages::LockRequest as _;
use protocol::etcd::messages::LockResponse as _;
use protocol::etcd::messages::Member as _;
use protocol::etcd::messages::MemberListResponse as _;
use protocol::etcd::messages::MoveLeaderRequest as _;
use protocol::etcd::messages::ProclaimRequest as _;
use protocol::etcd::messages::PutRequest as _;
use protocol::etcd::messages::PutResponse as _;
use protocol::etcd::messages::RangeRequest as _;
use protocol::etcd::messages::RangeResponse as _;
use protocol::etcd::messages::RequestOp as _;
use protocol::etcd::messages::ResponseHeader as _;
use protocol::etcd::messages::ResponseOp as _;
use protocol::etcd::messages::SnapshotResponse as _;
use protocol::etcd::messages::SortOrder as _;
use protocol::etcd::messages::SortTarget as _;
use protocol::etcd::messages::StatusResponse as _;
use protocol::etcd::messages::TxnRequest as _;
use protocol::etcd::messages::TxnResponse as _;
use protocol::etcd::messages::UnlockRequest as _;
use protocol::etcd::messages::WatchCancelRequest as _;
use protocol::etcd::messages::WatchCreateRequest as _;
use protocol::etcd::messages::WatchRequest as _;
use protocol::etcd::messages::WatchResponse as _;
use protocol::etcd::read_history as _;
use protocol::hex as _;
use protocol::hex::from_hex as _;
use protocol::hex::to_hex as _;
use protocol::keys as _;
use protocol::keys::ClusterKey as _;
use protocol::keys::ClusterKeys as _;
use protocol::keys::KEY_FILE as _;
use protocol::keys::KeyError as _;
use protocol::keys::KeyFile as _;
use protocol::keys::KeyFileError as _;
use protocol::keys::MAX_KEYS as _;
use protocol::kv as _;
use protocol::kv::command as _;
use protocol::kv::command::CasResult as _;
use protocol::kv::command::Command as _;
use protocol::kv::command::CommandError as _;
use protocol::kv::command::HOLDS as _;
use protocol::kv::command::MAX_APPENDED_BYTES as _;
use protocol::kv::command::MAX_KEY_BYTES as _;
use protocol::kv::command::MAX_OPERATIONS as _;
use protocol::kv::command::MAX_TTL_MS as _;
use protocol::kv::command::MAX_VALUE_BYTES as _;
use protocol::kv::command::MalformedAnswer as _;
use protocol::kv::command::TransactionResult as _;
use protocol::kv::command::Versioned as _;
use protocol::kv::command::decode_cas_result as _;
use protocol::kv::command::decode_failed_check as _;
use protocol::kv::command::decode_transaction as _;
use protocol::kv::command::decode_value as _;
use protocol::kv::command::decode_versioned as _;
use protocol::kv::command::encode_cas_result as _;
use protocol::kv::command::encode_check as _;
use protocol::kv::command::encode_transaction as _;
use protocol::kv::command::encode_value as _;
use protocol::kv::command::encode_versioned as _;
use protocol::kv::json as _;
use protocol::kv::json::operation as _;
use protocol::kv::json::take_bytes as _;
use protocol::kv::json::with_bytes as _;
use protocol::kv::list as _;
use protocol::kv::list::DEFAULT_LIST_PAIRS as _;
use protocol::kv::list::KeyValue as _;
use protocol::kv::list::List as _;
use protocol::kv::list::ListEncoder as _;
use protocol::kv::list::MAX_LIST_BYTES as _;
use protocol::kv::list::MAX_LIST_PAIRS as _;
use protocol::kv::list::Range as _;
use protocol::kv::list::decode_list as _;
use protocol::kv::purpose as _;
use protocol::kv::purpose::text as _;
use protocol::kv::table as _;
use protocol::kv::table::Command as _;
use protocol::kv::table::Reply as _;
use protocol::kv::table::Slot as _;
use protocol::kv::table::VERBS as _;
use protocol::kv::table::Verb as _;
use protocol::level as _;
use protocol::level::FIRST_OF_STORE as _;
use protocol::level::KNOWN as _;
use protocol::level::Level as _;
use protocol::level::LevelStatus as _;
use protocol::level::added_to as _;
use protocol::level::named_in as _;
use protocol::level::of_store as _;
use protocol::level::store_version as _;
use protocol::machine as _;
use protocol::machine::AccessError as _;
use protocol::machine::Applied as _;
use protocol::machine::Apply as _;
use protocol::machine::ApplyError as _;
use protocol::machine::Attach as _;
use protocol::machine::AttachError as _;
use protocol::machine::BeginRestore as _;
use protocol::machine::BeginSnapshot as _;
use protocol::machine::CONTRACT_VERSION as _;
use protocol::machine::CommandResult as _;
use protocol::machine::Discard as _;
use protocol::machine::FinishRestore as _;
use protocol::machine::Info as _;
use protocol::machine::KV_TYPE as _;
use protocol::machine::LogId as _;
use protocol::machine::MAX_APPLIES_IN_FLIGHT as _;
use protocol::machine::MAX_CHUNK_BYTES as _;
use protocol::machine::MAX_PROGRAM_BATCH_COMMANDS as _;
use protocol::machine::MAX_RESULT_BYTES as _;
use protocol::machine::Notice as _;
use protocol::machine::Notify as _;
use protocol::machine::PROGRAM_TYPE as _;
use protocol::machine::Query as _;
use protocol::machine::QueryError as _;
use protocol::machine::ReadSnapshot as _;
use protocol::machine::RestoreError as _;
use protocol::machine::Restoring as _;
use protocol::machine::ServeStateMachineService as _;
use protocol::machine::SnapshotChunk as _;
use protocol::machine::SnapshotError as _;
use protocol::machine::SnapshotInfo as _;
use protocol::machine::StateMachineService as _;
use protocol::machine::StateMachineServiceClient as _;
use protocol::machine::StateMachineServiceRequest as _;
use protocol::machine::StateMachineServiceResponse as _;
use protocol::machine::StateMachineServiceStub as _;
use protocol::machine::Validate as _;
use protocol::machine::ValidationResult as _;
use protocol::machine::WriteRestore as _;
use protocol::machine::agenda as _;
use protocol::machine::agenda::Agenda as _;
use protocol::machine::agenda::Attempt as _;
use protocol::machine::agenda::Call as _;
use protocol::machine::agenda::Effect as _;
use protocol::machine::agenda::Event as _;
use protocol::machine::agenda::LEVEL as _;
use protocol::machine::agenda::MARK as _;
use protocol::machine::agenda::MAX_EFFECT_BYTES as _;
use protocol::machine::agenda::MAX_LISTED_EFFECTS as _;
use protocol::machine::agenda::MAX_RUNNING_EFFECTS as _;
use protocol::machine::agenda::MAX_WAITING_EFFECTS as _;
use protocol::machine::agenda::Position as _;
use protocol::machine::agenda::Report as _;
use protocol::machine::agenda::Review as _;
use protocol::machine::agenda::Summary as _;
use protocol::machine::agenda::is_announced as _;
use protocol::machine::connect as _;
use protocol::machine::entries as _;
use protocol::machine::entries::BlobError as _;
use protocol::machine::entries::ENTRY_HEADER_BYTES as _;
use protocol::machine::entries::Entries as _;
use protocol::machine::entries::Entry as _;
use protocol::machine::entries::EntryBlob as _;
use protocol::machine::entries::EntryBlobBuilder as _;
use protocol::machine::entries::EntryHeader as _;
use protocol::machine::entries::EntryKind as _;
use protocol::machine::entries::MAX_BATCH_BYTES as _;
use protocol::machine::failure as _;
use protocol::machine::failure::BUSY as _;
use protocol::machine::failure::ENDED as _;
use protocol::machine::failure::NOT_A_PROGRAM as _;
use protocol::machine::failure::PANICKED as _;
use protocol::machine::failure::PANICKED_AT_COMMAND as _;
use protocol::machine::failure::RAISED as _;
use protocol::machine::failure::RESTARTS as _;
use protocol::machine::failure::STARTING as _;
use protocol::machine::failure::SWITCHING as _;
use protocol::machine::failure::at_entries as _;
use protocol::machine::failure::blames_command as _;
use protocol::machine::failure::is_at_entries as _;
use protocol::machine::failure::name_entries as _;
use protocol::machine::failure::one_line as _;
use protocol::machine::queries as _;
use protocol::machine::queries::Answers as _;
use protocol::machine::queries::MARK as _;
use protocol::machine::queries::Queries as _;
use protocol::machine::queries::is_announced as _;
use protocol::machine::serve as _;
use protocol::machine::snapshot as _;
use protocol::machine::snapshot::ParseError as _;
use protocol::machine::snapshot::Relabel as _;
use protocol::machine::snapshot::SNAPSHOT_VERSION as _;
use protocol::machine::snapshot::SnapshotParser as _;
use protocol::machine::snapshot::SnapshotReader as _;
use protocol::machine::snapshot::label as _;
use protocol::machine::versions as _;
use protocol::machine::versions::LOADED_LINK as _;
use protocol::machine::versions::Offer as _;
use protocol::machine::versions::ProgramStatus as _;
use protocol::machine::versions::Report as _;
use protocol::machine::versions::ServeVersionService as _;
use protocol::machine::versions::Stage as _;
use protocol::machine::versions::Version as _;
use protocol::machine::versions::VersionService as _;
use protocol::machine::versions::VersionServiceClient as _;
use protocol::machine::versions::VersionServiceRequest as _;
use protocol::machine::versions::VersionServiceResponse as _;
use protocol::machine::versions::VersionServiceStub as _;
use protocol::machine::versions::connect as _;
use protocol::machine::versions::serve as _;
use protocol::machine::versions::socket_beside as _;
use protocol::member as _;
use protocol::member::MAX_ADDRESS_BYTES as _;
use protocol::member::MAX_LABEL_BYTES as _;
use protocol::member::MAX_SEEDS as _;
use protocol::member::MemberService as _;
use protocol::member::MemberServiceClient as _;
use protocol::member::MemberServiceRequest as _;
use protocol::member::MemberServiceResponse as _;
use protocol::member::MemberServiceStub as _;
use protocol::member::MemberView as _;
use protocol::member::PEERS_FILE as _;
use protocol::member::ServeMemberService as _;
use protocol::member::State as _;
use protocol::member::Tags as _;
use protocol::member::TagsError as _;
use protocol::member::View as _;
use protocol::member::WATCH_HOLD_MS as _;
use protocol::member::check_text as _;
use protocol::member::connect as _;
use protocol::member::serve as _;
use protocol::settings as _;
use protocol::settings::Common as _;
use protocol::settings::DaemonSettings as _;
use protocol::settings::File as _;
use protocol::settings::Layers as _;
use protocol::settings::Loaded as _;
use protocol::settings::Merged as _;
use protocol::settings::NODE_FILE_VARIABLE as _;
use protocol::settings::Preset as _;
use protocol::settings::Program as _;
use protocol::settings::Retired as _;
use protocol::settings::Row as _;
use protocol::settings::SUPERVISOR_VARIABLE as _;
use protocol::settings::SettingError as _;
use protocol::settings::Source as _;
use protocol::settings::Sources as _;
use protocol::settings::environment as _;
use protocol::settings::environment::describes_service as _;
use protocol::settings::environment::irregular as _;
use protocol::settings::environment::value as _;
use protocol::settings::environment::without_irregular as _;
use protocol::settings::keys as _;
use protocol::settings::load as _;
use protocol::settings::load_in_node as _;
use protocol::settings::log as _;
use protocol::settings::log::DEFAULT_FILTER as _;
use protocol::settings::log::LogFormat as _;
use protocol::settings::log::MAX_FILTER_BYTES as _;
use protocol::settings::log::filter as _;
use protocol::settings::log::install as _;
use protocol::settings::log::set_filter as _;
use protocol::settings::main as _;
use protocol::settings::recent_lines as _;
use protocol::settings::stop_with_supervisor as _;
use protocol::settings::within as _;
use protocol::shortage as _;
use protocol::shortage::ADVICE as _;
use protocol::shortage::EXIT_CODE as _;
use protocol::shortage::is_cause_of as _;
use protocol::shortage::retry as _;
use protocol::shortage::runtime as _;
use protocol::spelling as _;
use protocol::spelling::nearest as _;
use protocol::text_file as _;
use protocol::text_file::lines as _;
use protocol::text_file::read as _;
use protocol::text_file::read_bytes as _;
use protocol::token as _;
use protocol::token::Denied as _;
use protocol::token::MAX_TOKEN_BYTES as _;
use protocol::token::MalformedToken as _;
use protocol::token::Role as _;
use protocol::token::Token as _;
use protocol::wall_clock_ms as _;
use protocol::warning_throttle as _;
use protocol::warning_throttle::WarningThrottle as _;
use protocol::wire as _;
use protocol::wire::Authenticator as _;
use protocol::wire::Codec as _;
use protocol::wire::ConnectError as _;
use protocol::wire::Connection as _;
use protocol::wire::Credentials as _;
use protocol::wire::Endpoint as _;
use protocol::wire::EndpointError as _;
use protocol::wire::Grant as _;
use protocol::wire::HELLO_TIMEOUT as _;
use protocol::wire::Hello as _;
use protocol::wire::HelloError as _;
use protocol::wire::HelloRefusal as _;
use protocol::wire::Hosts as _;
use protocol::wire::Io as _;
use protocol::wire::Listener as _;
use protocol::wire::MAX_DEADLINE as _;
use protocol::wire::MAX_FRAME_BYTES as _;
use protocol::wire::MAX_REQUESTS_PER_CONNECTION as _;
use protocol::wire::MalformedMessage as _;
use protocol::wire::PublicKey as _;
use protocol::wire::ServeError as _;
use protocol::wire::Service as _;
use protocol::wire::Transport as _;
use protocol::wire::client_transport as _;
use protocol::wire::closed_by_peer as _;
use protocol::wire::connect as _;
use protocol::wire::net as _;
use protocol::wire::net::TcpListener as _;
use protocol::wire::net::TcpStream as _;
use protocol::wire::net::UdpSocket as _;
use protocol::wire::net::limit_unacknowledged as _;
use protocol::wire::net::lookup_host as _;
use protocol::wire::net::on_loopback as _;
use protocol::wire::net::prepare as _;
use protocol::wire::net::write_at_once as _;
use protocol::wire::or_default as _;
use protocol::wire::provider as _;
use protocol::wire::serve_connection as _;
use raft::backoff as _;
use raft::backoff::Backoff as _;
use raft::command as _;
use raft::command::Command as _;
use raft::command::HEADER_BYTES as _;
use raft::command::Kind as _;
use raft::command::MAX_PAYLOAD_BYTES as _;
use raft::consensus as _;
use raft::consensus::AppendOutcome as _;
use raft::consensus::AppendRequest as _;
use raft::consensus::AppendResponse as _;
use raft::consensus::BatchNo as _;
use raft::consensus::Config as _;
use raft::consensus::Entry as _;
use raft::consensus::Envelope as _;
use raft::consensus::Event as _;
use raft::consensus::Fetch as _;
use raft::consensus::HardState as _;
use raft::consensus::Index as _;
use raft::consensus::Input as _;
use raft::consensus::LogId as _;
use raft::consensus::MAX_APPEND_BYTES as _;
use raft::consensus::MAX_UNCOMMITTED_BYTES as _;
use raft::consensus::MachineState as _;
use raft::consensus::Membership as _;
use raft::consensus::MembershipChange as _;
use raft::consensus::Message as _;
use raft::consensus::NodeId as _;
use raft::consensus::NodeInfo as _;
use raft::consensus::Output as _;
use raft::consensus::Payload as _;
use raft::consensus::PeerStatus as _;
use raft::consensus::Persist as _;
use raft::consensus::Proposal as _;
use raft::consensus::ProposalError as _;
use raft::consensus::ProposalId as _;
use raft::consensus::Raft as _;
use raft::consensus::ReadId as _;
use raft::consensus::Restored as _;
use raft::consensus::RoleName as _;
use raft::consensus::SnapshotMeta as _;
use raft::consensus::SnapshotResponse as _;
use raft::consensus::Status as _;
use raft::consensus::Term as _;
use raft::consensus::Token as _;
use raft::consensus::VoteRequest as _;
use raft::consensus::VoteResponse as _;
use raft::consensus::WINDOW_BYTES as _;
use raft::consensus::WINDOW_MESSAGES as _;
use raft::consensus::check_snapshot as _;
use raft::consensus::io as _;
use raft::consensus::io::Config as _;
use raft::consensus::io::Event as _;
use raft::consensus::io::Fetch as _;
use raft::consensus::io::Input as _;
use raft::consensus::io::MAX_APPEND_BYTES as _;
use raft::consensus::io::MAX_UNCOMMITTED_BYTES as _;
use raft::consensus::io::MachineState as _;
use raft::consensus::io::MembershipChange as _;
use raft::consensus::io::Output as _;
use raft::consensus::io::PeerStatus as _;
use raft::consensus::io::Persist as _;
use raft::consensus::io::Proposal as _;
use raft::consensus::io::ProposalError as _;
use raft::consensus::io::Restored as _;
use raft::consensus::io::RoleName as _;
use raft::consensus::io::Status as _;
use raft::consensus::io::WINDOW_BYTES as _;
use raft::consensus::io::WINDOW_MESSAGES as _;
use raft::consensus::message as _;
use raft::consensus::message::AppendOutcome as _;
use raft::consensus::message::AppendRequest as _;
use raft::consensus::message::AppendResponse as _;
use raft::consensus::message::Envelope as _;
use raft::consensus::message::Message as _;
use raft::consensus::message::SnapshotResponse as _;
use raft::consensus::message::VoteRequest as _;
use raft::consensus::message::VoteResponse as _;
use raft::consensus::types as _;
use raft::consensus::types::BatchNo as _;
use raft::consensus::types::Entry as _;
use raft::consensus::types::HardState as _;
use raft::consensus::types::Index as _;
use raft::consensus::types::LogId as _;
use raft::consensus::types::Membership as _;
use raft::consensus::types::NodeId as _;
use raft::consensus::types::NodeInfo as _;
use raft::consensus::types::Payload as _;
use raft::consensus::types::ProposalId as _;
use raft::consensus::types::ReadId as _;
use raft::consensus::types::SnapshotMeta as _;
use raft::consensus::types::Term as _;
use raft::consensus::types::Token as _;
use raft::counters as _;
use raft::counters::Metrics as _;
use raft::counters::Queries as _;
use raft::counters::Submits as _;
use raft::counters::Ticket as _;
use raft::counters::Tickets as _;
use raft::fatal as _;
use raft::fatal::FatalError as _;
use raft::fatal::OtherCluster as _;
use raft::main as _;
use raft::membership as _;
use raft::membership::autopilot as _;
use raft::membership::autopilot::Autopilot as _;
use raft::membership::autopilot::DEAD_AFTER_MS as _;
use raft::membership::autopilot::GossipMember as _;
use raft::membership::autopilot::LEAVE_SETTLE as _;
use raft::membership::autopilot::LeaveAnswer as _;
use raft::membership::autopilot::MISSED_LEAVE_REQUESTS as _;
use raft::membership::autopilot::PROMOTE_AFTER_MS as _;
use raft::membership::autopilot::Policy as _;
use raft::membership::gossip_link as _;
use raft::membership::gossip_link::GossipView as _;
use raft::membership::gossip_link::ROLE as _;
use raft::membership::gossip_link::gossip_members as _;
use raft::membership::gossip_link::run as _;
use raft::membership::identity as _;
use raft::membership::identity::DataDir as _;
use raft::membership::identity::Identity as _;
use raft::membership::identity::IdentityError as _;
use raft::membership::identity::exists as _;
use raft::membership::joining as _;
use raft::membership::joining::cluster_keys as _;
use raft::membership::leaving as _;
use raft::membership::leaving::LEAVE_REQUEST_INTERVAL as _;
use raft::membership::leaving::LeaveRequest as _;
use raft::membership::leaving::Leaver as _;
use raft::membership::leaving::Leaving as _;
use raft::membership::node as _;
use raft::membership::node::Node as _;
use raft::membership::other_cluster as _;
use raft::membership::other_cluster::OtherCluster as _;
use raft::membership::peer_list as _;
use raft::membership::peer_list::Difference as _;
use raft::membership::peer_list::PeerList as _;
use raft::membership::peer_list::PeerListError as _;
use raft::membership::peer_search as _;
use raft::membership::peer_search::Introductions as _;
use raft::membership::peer_search::PeerSearch as _;
use raft::membership::start_over as _;
use raft::membership::start_over::EXIT_CODE as _;
use raft::membership::start_over::move_aside as _;
use raft::membership::starts as _;
use raft::membership::starts::Proof as _;
use raft::membership::starts::Start as _;
use raft::membership::starts::Testimony as _;
use raft::network as _;
use raft::network::backlog as _;
use raft::network::backlog::Backlog as _;
use raft::network::backoff as _;
use raft::network::backoff::Backoff as _;
use raft::network::client_access as _;
use raft::network::client_access::ClientAccess as _;
use raft::network::client_access::ClientAuth as _;
use raft::network::connection_limits as _;
use raft::network::connection_limits::ConnectionLimits as _;
use raft::network::connection_limits::SilentConnections as _;
use raft::network::connection_limits::WRITE_TIMEOUT_MS as _;
use raft::network::connection_limits::accept as _;
use raft::network::connection_limits::close_if_unread as _;
use raft::network::connection_limits::for_health_checks as _;
use raft::network::forward as _;
use raft::network::forward::BATCH_ITEMS as _;
use raft::network::forward::Failure as _;
use raft::network::forward::ForwardItem as _;
use raft::network::forward::Forwarded as _;
use raft::network::forward::LeaveResult as _;
use raft::network::forward::OperateResult as _;
use raft::network::forward::batches as _;
use raft::network::forward::bound_answer as _;
use raft::network::forward::send_batch as _;
use raft::network::gossip_link as _;
use raft::network::gossip_link::GossipView as _;
use raft::network::gossip_link::ROLE as _;
use raft::network::gossip_link::gossip_members as _;
use raft::network::gossip_link::run as _;
use raft::network::http as _;
use raft::network::http::Connections as _;
use raft::network::http::https as _;
use raft::network::http::https::read as _;
use raft::network::http::run as _;
use raft::network::inbound as _;
use raft::network::inbound::Admitted as _;
use raft::network::inbound::GRACE as _;
use raft::network::inbound::Inbound as _;
use raft::network::leaving as _;
use raft::network::leaving::LEAVE_REQUEST_INTERVAL as _;
use raft::network::leaving::LeaveRequest as _;
use raft::network::leaving::Leaver as _;
use raft::network::leaving::Leaving as _;
use raft::network::peer_contract as _;
use raft::network::peer_contract::Answers as _;
use raft::network::peer_contract::AppendEntries as _;
use raft::network::peer_contract::AppendReply as _;
use raft::network::peer_contract::Ballot as _;
use raft::network::peer_contract::BallotReply as _;
use raft::network::peer_contract::Forward as _;
use raft::network::peer_contract::ForwardResponse as _;
use raft::network::peer_contract::Greeting as _;
use raft::network::peer_contract::InstallReply as _;
use raft::network::peer_contract::InstallSnapshot as _;
use raft::network::peer_contract::LeaveAnswer as _;
use raft::network::peer_contract::Majority as _;
use raft::network::peer_contract::PeerService as _;
use raft::network::peer_contract::PeerServiceClient as _;
use raft::network::peer_contract::PeerServiceRequest as _;
use raft::network::peer_contract::PeerServiceResponse as _;
use raft::network::peer_contract::PeerServiceStub as _;
use raft::network::peer_contract::Reply as _;
use raft::network::peer_contract::ServePeerService as _;
use raft::network::peer_contract::SnapshotOffer as _;
use raft::network::peer_contract::SnapshotPiece as _;
use raft::network::peer_contract::SnapshotRefusal as _;
use raft::network::peer_contract::connect as _;
use raft::network::peer_contract::serve as _;
use raft::network::peer_search as _;
use raft::network::peer_search::Introductions as _;
use raft::network::peer_search::PeerSearch as _;
use raft::network::peers as _;
use raft::network::peers::Peers as _;
use raft::network::peers::Route as _;
use raft::network::peers::Routes as _;
use raft::network::server as _;
use raft::network::server::LastOverview as _;
use raft::network::server::MAX_SESSION_OPENINGS as _;
use raft::network::server::Shared as _;
use raft::network::server::Watchers as _;
use raft::network::server::run as _;
use raft::network::snapshot_transfer as _;
use raft::network::snapshot_transfer::Receiver as _;
use raft::network::snapshot_transfer::Senders as _;
use raft::network::snapshot_transfer::SendersContext as _;
use raft::offline as _;
use raft::offline::commands as _;
use raft::offline::main as _;
use raft::pipeline as _;
use raft::pipeline::QueryOutcome as _;
use raft::pipeline::Reply as _;
use raft::pipeline::StageError as _;
use raft::pipeline::SubmitOutcome as _;
use raft::pipeline::Ticket as _;
use raft::pipeline::Tickets as _;
use raft::pipeline::backlog as _;
use raft::pipeline::backlog::Backlog as _;
use raft::pipeline::command as _;
use raft::pipeline::command::Command as _;
use raft::pipeline::command::HEADER_BYTES as _;
use raft::pipeline::command::Kind as _;
use raft::pipeline::command::MAX_PAYLOAD_BYTES as _;
use raft::pipeline::digest_commits as _;
use raft::pipeline::digest_commits::Capture as _;
use raft::pipeline::digest_commits::CaptureRefused as _;
use raft::pipeline::digest_commits::CommitsEvent as _;
use raft::pipeline::digest_commits::CommitsStatus as _;
use raft::pipeline::digest_commits::DigestCommits as _;
use raft::pipeline::digest_commits::Findings as _;
use raft::pipeline::digest_commits::MACHINE_TIMEOUT as _;
use raft::pipeline::digest_commits::MAX_QUEUED_BYTES as _;
use raft::pipeline::digest_commits::MachineCall as _;
use raft::pipeline::digest_commits::MachineEvent as _;
use raft::pipeline::digest_commits::MachineTask as _;
use raft::pipeline::digest_commits::Raised as _;
use raft::pipeline::digest_commits::Read as _;
use raft::pipeline::digest_commits::Reads as _;
use raft::pipeline::digest_commits::Versions as _;
use raft::pipeline::digest_entries as _;
use raft::pipeline::digest_entries::AgedMark as _;
use raft::pipeline::digest_entries::Condition as _;
use raft::pipeline::digest_entries::CopyAge as _;
use raft::pipeline::digest_entries::DigestEntries as _;
use raft::pipeline::digest_entries::EntriesActions as _;
use raft::pipeline::digest_entries::EntriesEvent as _;
use raft::pipeline::digest_entries::FetchFor as _;
use raft::pipeline::digest_entries::Greeted as _;
use raft::pipeline::digest_entries::Greeting as _;
use raft::pipeline::digest_entries::Heard as _;
use raft::pipeline::digest_entries::MAX_WAITING_CALLERS as _;
use raft::pipeline::digest_entries::Majority as _;
use raft::pipeline::digest_entries::Mark as _;
use raft::pipeline::digest_entries::Submission as _;
use raft::pipeline::digest_entries::Turn as _;
use raft::pipeline::digest_entries::Verdicts as _;
use raft::pipeline::digest_entries::role_name as _;
use raft::pipeline::entries as _;
use raft::pipeline::entries::MalformedEntries as _;
use raft::pipeline::entries::decode as _;
use raft::pipeline::entries::encode as _;
use raft::pipeline::leadership_transfer as _;
use raft::pipeline::leadership_transfer::TransferOutcome as _;
use raft::pipeline::local_snapshots as _;
use raft::pipeline::local_snapshots::LocalSnapshots as _;
use raft::pipeline::machine_link as _;
use raft::pipeline::machine_link::KnownMachine as _;
use raft::pipeline::machine_link::RaftIdentity as _;
use raft::pipeline::machine_link::SnapshotPieces as _;
use raft::pipeline::machine_link::SnapshotSource as _;
use raft::pipeline::machine_link::SourceError as _;
use raft::pipeline::machine_link::notices as _;
use raft::pipeline::machine_link::notices::run as _;
use raft::pipeline::machine_link::record as _;
use raft::pipeline::machine_link::record::run as _;
use raft::pipeline::machine_link::run as _;
use raft::pipeline::machine_link::versions as _;
use raft::pipeline::machine_link::versions::OwnFiles as _;
use raft::pipeline::machine_link::versions::Trial as _;
use raft::pipeline::pending as _;
use raft::pipeline::pending::Pending as _;
use raft::pipeline::pending::Waiting as _;
use raft::pipeline::session as _;
use raft::pipeline::session::CommandId as _;
use raft::pipeline::session::DEFAULT_TTL_MS as _;
use raft::pipeline::session::MAX_REMEMBERED_COMMANDS as _;
use raft::pipeline::session::MAX_RESULT_BYTES as _;
use raft::pipeline::session::MAX_SESSIONS as _;
use raft::pipeline::session::MAX_TTL_MS as _;
use raft::pipeline::session::SessionTable as _;
use raft::pipeline::session::SessionTableError as _;
use raft::pipeline::session::SessionTableHeader as _;
use raft::pipeline::session::Sessions as _;
use raft::pipeline::session::Verdict as _;
use raft::pipeline::session::checksum as _;
use raft::pipeline::session::granted_ttl_ms as _;
use raft::pipeline::session::public_session_id as _;
use raft::pipeline::session::quarantined_outcome as _;
use raft::pipeline::session::session_id as _;
use raft::pipeline::snapshot_capture as _;
use raft::pipeline::snapshot_capture::MAX_SNAPSHOT_REQUESTS as _;
use raft::pipeline::snapshot_capture::Schedule as _;
use raft::pipeline::snapshot_capture::SnapshotRequest as _;
use raft::pipeline::snapshot_capture::Snapshotter as _;
use raft::pipeline::switches as _;
use raft::pipeline::switches::Standing as _;
use raft::pipeline::switches::Wish as _;
use raft::process as _;
use raft::process::AUTHOR as _;
use raft::process::RunError as _;
use raft::process::RunMode as _;
use raft::process::Running as _;
use raft::process::STOP_TIMEOUT as _;
use raft::process::StorageOptions as _;
use raft::process::Stored as _;
use raft::process::counters as _;
use raft::process::counters::Metrics as _;
use raft::process::counters::Queries as _;
use raft::process::counters::Submits as _;
use raft::process::counters::Ticket as _;
use raft::process::counters::Tickets as _;
use raft::process::joining as _;
use raft::process::joining::cluster_keys as _;
use raft::process::main as _;
use raft::process::other_cluster as _;
use raft::process::other_cluster::OtherCluster as _;
use raft::process::run as _;
use raft::process::tasks as _;
use raft::process::tasks::FatalError as _;
use raft::process::tasks::PipelineTask as _;
use raft::process::tasks::QUEUE_EVENTS as _;
use raft::process::tasks::Synced as _;
use raft::process::tasks::log_events as _;
use raft::process::tasks::token as _;
use raft::session as _;
use raft::session::CommandId as _;
use raft::session::DEFAULT_TTL_MS as _;
use raft::session::MAX_REMEMBERED_COMMANDS as _;
use raft::session::MAX_RESULT_BYTES as _;
use raft::session::MAX_SESSIONS as _;
use raft::session::MAX_TTL_MS as _;
use raft::session::SessionTable as _;
use raft::session::SessionTableError as _;
use raft::session::SessionTableHeader as _;
use raft::session::Sessions as _;
use raft::session::Verdict as _;
use raft::session::checksum as _;
use raft::session::granted_ttl_ms as _;
use raft::session::public_session_id as _;
use raft::session::quarantined_outcome as _;
use raft::session::session_id as _;
use raft::settings as _;
use raft::settings::Bootstrap as _;
use raft::settings::ClientAccess as _;
use raft::settings::ClientAuth as _;
use raft::settings::Config as _;
use raft::settings::Discovery as _;
use raft::settings::Settings as _;
use raft::settings::Timings as _;
use raft::settings::default_etcd_port as _;
use raft::snapshots as _;
use raft::snapshots::capture as _;
use raft::snapshots::capture::MAX_SNAPSHOT_REQUESTS as _;
use raft::snapshots::capture::Schedule as _;
use raft::snapshots::capture::SnapshotRequest as _;
use raft::snapshots::capture::Snapshotter as _;
use raft::snapshots::continuity as _;
use raft::snapshots::continuity::Joined as _;
use raft::snapshots::continuity::LogSnapshotMismatch as _;
use raft::snapshots::continuity::join as _;
use raft::snapshots::local as _;
use raft::snapshots::local::LocalSnapshots as _;
use raft::snapshots::rate_limiter as _;
use raft::snapshots::rate_limiter::RateLimiter as _;
use raft::snapshots::storage as _;
use raft::snapshots::storage::IncomingSnapshot as _;
use raft::snapshots::storage::Inspection as _;
use raft::snapshots::storage::MAX_SESSION_TABLE_BYTES as _;
use raft::snapshots::storage::NewSnapshot as _;
use raft::snapshots::storage::PIECE_BYTES as _;
use raft::snapshots::storage::SPARE_BYTES as _;
use raft::snapshots::storage::SnapshotDamage as _;
use raft::snapshots::storage::SnapshotError as _;
use raft::snapshots::storage::SnapshotId as _;
use raft::snapshots::storage::SnapshotReader as _;
use raft::snapshots::storage::Store as _;
use raft::snapshots::storage::StoredSnapshot as _;
use raft::snapshots::storage::inspect as _;
use raft::snapshots::storage::padding as _;
use raft::snapshots::transfer as _;
use raft::snapshots::transfer::Receiver as _;
use raft::snapshots::transfer::Senders as _;
use raft::snapshots::transfer::SendersContext as _;
use raft::wal as _;
use raft::wal::Damage as _;
use raft::wal::Disk as _;
use raft::wal::DiskError as _;
use raft::wal::DiskFile as _;
use raft::wal::Durable as _;
use raft::wal::FRAME_BYTES as _;
use raft::wal::Inspection as _;
use raft::wal::InvalidRecord as _;
use raft::wal::Item as _;
use raft::wal::LogState as _;
use raft::wal::MAX_RECORD_BYTES as _;
use raft::wal::OpenError as _;
use raft::wal::Options as _;
use raft::wal::Question as _;
use raft::wal::ReadError as _;
use raft::wal::RealDisk as _;
use raft::wal::Request as _;
use raft::wal::SEGMENT_MIB as _;
use raft::wal::SegmentSummary as _;
use raft::wal::SyncCost as _;
use raft::wal::Wal as _;
use raft::wal::WalEvent as _;
use raft::wal::Worker as _;
use raft::wal::WriteError as _;
use raft::wal::Writer as _;
use raft::wal::inspect as _;
use raft_client::Answer as _;
use raft_client::CasResult as _;
use raft_client::Client as _;
use raft_client::ClusterKeys as _;
use raft_client::CommandId as _;
use raft_client::CommittedEntry as _;
use raft_client::Credentials as _;
use raft_client::DEFAULT_CONNECT_TIMEOUT as _;
use raft_client::DEFAULT_ENDPOINT as _;
use raft_client::DEFAULT_HEDGING_DELAY as _;
use raft_client::DEFAULT_LEAVE_TIMEOUT as _;
use raft_client::DEFAULT_LIST_PAIRS as _;
use raft_client::DEFAULT_SNAPSHOT_TIMEOUT as _;
use raft_client::DEFAULT_TIMEOUT as _;
use raft_client::Endpoint as _;
use raft_client::EndpointError as _;
use raft_client::EntryKind as _;
use raft_client::Error as _;
use raft_client::Event as _;
use raft_client::EventType as _;
use raft_client::KeyFile as _;
use raft_client::KeyRange as _;
use raft_client::KeyValue as _;
use raft_client::KeyWatch as _;
use raft_client::LeaderHint as _;
use raft_client::List as _;
use raft_client::LogFilter as _;
use raft_client::MAX_COMMAND_BYTES as _;
use raft_client::MAX_LIST_PAIRS as _;
use raft_client::MemberStatus as _;
use raft_client::NodeStatus as _;
use raft_client::OperationError as _;
use raft_client::Options as _;
use raft_client::Range as _;
use raft_client::Receipt as _;
use raft_client::Recent as _;
use raft_client::Refusal as _;
use raft_client::Role as _;
use raft_client::SESSION_WINDOW as _;
use raft_client::SnapshotTaken as _;
use raft_client::Token as _;
use raft_client::Tried as _;
use raft_client::WatchResponse as _;
use raft_client::bench as _;
use raft_client::bench::BenchError as _;
use raft_client::bench::Cluster as _;
use raft_client::bench::ClusterClient as _;
use raft_client::bench::Data as _;
use raft_client::bench::Kind as _;
use raft_client::bench::Latency as _;
use raft_client::bench::Report as _;
use raft_client::bench::Second as _;
use raft_client::bench::Target as _;
use raft_client::bench::Workload as _;
use raft_client::bench::run as _;
use raft_client::command as _;
use raft_client::command::definition as _;
use raft_client::command::main as _;
use raft_client::command::matches as _;
use raft_client::parse_endpoints as _;
use replica::Answer as _;
use replica::Client as _;
use replica::Config as _;
use replica::Error as _;
use replica::Machine as _;
use replica::NodeStatus as _;
use replica::Notice as _;
use replica::Notices as _;
use replica::Receipt as _;
use replica::Replica as _;
use replica::ReplicaError as _;
use replica::SnapshotTaken as _;
use replica::settings as _;
use replica::state as _;
use replica::state::Context as _;
use replica::state::Effect as _;
use replica::state::GiveUp as _;
use replica::state::InMemory as _;
use replica::state::Outcome as _;
use replica::state::Simulation as _;
use replica::state::State as _;
use state_machine::EXECUTABLE_VARIABLE as _;
use state_machine::KEEPER_VARIABLE as _;
use state_machine::LOAD_VARIABLE as _;
use state_machine::attachment as _;
use state_machine::attachment::Attachment as _;
use state_machine::attachment::AttachmentFile as _;
use state_machine::attachment::AttachmentStore as _;
use state_machine::attachment::MemoryAttachment as _;
use state_machine::bindings as _;
use state_machine::bindings::Answer as _;
use state_machine::bindings::Encoding as _;
use state_machine::bindings::Message as _;
use state_machine::bindings::NoAnswer as _;
use state_machine::bindings::error as _;
use state_machine::bindings::error::ProgramError as _;
use state_machine::bindings::error::SOCKET_VARIABLE as _;
use state_machine::bindings::executable as _;
use state_machine::bindings::executable::fault as _;
use state_machine::bindings::executable::find as _;
use state_machine::bindings::process as _;
use state_machine::bindings::process::CommandLine as _;
use state_machine::bindings::process::Process as _;
use state_machine::bindings::program as _;
use state_machine::bindings::program::Conversation as _;
use state_machine::bindings::program::Launcher as _;
use state_machine::bindings::program::Performer as _;
use state_machine::bindings::program::Program as _;
use state_machine::bindings::socket as _;
use state_machine::bindings::socket::SOCKET_VARIABLE as _;
use state_machine::bindings::socket::SocketLauncher as _;
use state_machine::daemon as _;
use state_machine::daemon::DaemonError as _;
use state_machine::daemon::MAX_CONNECTIONS as _;
use state_machine::daemon::run as _;
use state_machine::daemon::run_machine as _;
use state_machine::has_versions as _;
use state_machine::host as _;
use state_machine::host::ApplyAnswers as _;
use state_machine::host::Host as _;
use state_machine::host::MAX_ANSWER_BYTES as _;
use state_machine::host::MAX_WAITING_BATCHES as _;
use state_machine::host::PREDECESSOR_WAIT as _;
use state_machine::host::PinnedSnapshot as _;
use state_machine::host::SNAPSHOT_IDLE as _;
use state_machine::kv as _;
use state_machine::kv::Changes as _;
use state_machine::kv::DiskEngine as _;
use state_machine::kv::Engine as _;
use state_machine::kv::Kv as _;
use state_machine::kv::MemoryEngine as _;
use state_machine::kv::Pair as _;
use state_machine::kv::Pairs as _;
use state_machine::machine as _;
use state_machine::machine::Agenda as _;
use state_machine::machine::Attachment as _;
use state_machine::machine::Attempt as _;
use state_machine::machine::Bytes as _;
use state_machine::machine::CommandResult as _;
use state_machine::machine::Comparable as _;
use state_machine::machine::Effect as _;
use state_machine::machine::Entry as _;
use state_machine::machine::EntryHeader as _;
use state_machine::machine::EntryKind as _;
use state_machine::machine::Equality as _;
use state_machine::machine::Event as _;
use state_machine::machine::Listed as _;
use state_machine::machine::LogId as _;
use state_machine::machine::Machine as _;
use state_machine::machine::MachineError as _;
use state_machine::machine::NoSnapshot as _;
use state_machine::machine::Notice as _;
use state_machine::machine::Position as _;
use state_machine::machine::RestoreFailure as _;
use state_machine::machine::ValidationResult as _;
use state_machine::main as _;
use state_machine::open_and_serve as _;
use state_machine::register as _;
use state_machine::register::Register as _;
use state_machine::serve as _;
use state_machine::server as _;
use state_machine::server::Connection as _;
use state_machine::settings as _;
use state_machine::settings::Config as _;
use state_machine::settings::Flags as _;
use state_machine::settings::MachineKind as _;
use state_machine::settings::ProcessConfig as _;
use state_machine::settings::ProcessFlags as _;
use state_machine::state as _;
use state_machine::state::Context as _;
use state_machine::state::Effect as _;
use state_machine::state::GiveUp as _;
use state_machine::state::InMemory as _;
use state_machine::state::Outcome as _;
use state_machine::state::Simulation as _;
use state_machine::state::State as _;
use state_machine::worker as _;
use state_machine::worker::Ended as _;
use state_machine::worker::LiveHost as _;
use state_machine::worker::MAX_QUEUED_BYTES as _;
use state_machine::worker::MAX_QUEUED_CALLS as _;
use state_machine::worker::MachineHandle as _;
use state_machine::worker::SyncPolicy as _;
use state_machine::worker::Ticket as _;
use state_machine::worker::deliver as _;
use state_machine::worker::spawn as _;
{async fn f(){let _:()=<raft::network::http::Connections>::finish(v::<&raft::network::http::Connections>()).await;}}
{async fn f(){let _:()=<raft::network::leaving::Leaver>::run(v::<raft::network::leaving::Leaver>()).await;}}
{async fn f(){let _:()=<raft::network::leaving::Leaving>::left(v::<&raft::network::leaving::Leaving>()).await;}}
{async fn f(){let _:()=<raft::network::peer_search::PeerSearch>::run(v::<raft::network::peer_search::PeerSearch>()).await;}}
{async fn f(){let _:()=<raft::process::tasks::PipelineTask>::run(v::<raft::process::tasks::PipelineTask>(),v::<tokio::sync::watch::Receiver<bool>>()).await;}}
{async fn f(){let _:()=<raft::snapshots::capture::Snapshotter>::run(v::<raft::snapshots::capture::Snapshotter>()).await;}}
{async fn f(){let _:()=<raft::snapshots::rate_limiter::RateLimiter>::spend(v::<&mut raft::snapshots::rate_limiter::RateLimiter>(),v::<usize>()).await;}}
{async fn f(){let _:()=<raft::snapshots::transfer::Receiver>::drop_stalled_transfers(v::<&raft::snapshots::transfer::Receiver>()).await;}}
{async fn f(){let _:()=<raft_client::bench::Cluster>::close(v::<raft_client::bench::Cluster>()).await;}}
{async fn f(){let _:()=raft::network::forward::send_batch(v::<raft::network::peer_contract::PeerServiceClient>(),v::<Vec<raft::network::forward::ForwardItem>>()).await;}}
{async fn f(){let _:()=raft::network::gossip_link::run(v::<protocol::wire::Endpoint>(),v::<std::sync::Arc<raft::membership::node::Node>>(),v::<tokio::sync::watch::Sender<raft::network::gossip_link::GossipView>>(),v()).await;}}
{async fn f(){let _:()=raft::network::http::run(v::<protocol::wire::Listener>(),v::<raft::network::server::Shared>(),v::<usize>(),v::<raft::network::http::Connections>()).await;}}
{async fn f(){let _:()=raft::network::server::run(v::<protocol::wire::Listener>(),v::<raft::network::server::Shared>(),v::<raft::network::connection_limits::ConnectionLimits>()).await;}}
{async fn f(){let _:()=raft::pipeline::machine_link::record::run(v::<raft::consensus::NodeId>(),v(),v::<tokio::sync::watch::Receiver<raft::pipeline::machine_link::KnownMachine>>(),v::<tokio::sync::watch::Receiver<Option<raft::consensus::NodeId>>>(),v::<tokio::sync::watch::Receiver<raft::pipeline::digest_commits::CommitsStatus>>()).await;}}
{async fn f(){let _:()=raft::pipeline::machine_link::run(v::<protocol::wire::Endpoint>(),v::<raft::pipeline::machine_link::RaftIdentity>(),v::<std::sync::Arc<(dyn raft::pipeline::machine_link::SnapshotSource)>>(),v::<tokio::sync::watch::Sender<raft::pipeline::machine_link::KnownMachine>>(),v(),v()).await;}}
{async fn f(){let _:Option<(protocol::wire::Endpoint,protocol::client::NodeStatus,)>=<raft_client::Client>::leader(v::<&raft_client::Client>()).await;}}
{async fn f(){let _:Option<(protocol::wire::Endpoint,u64,)>=<raft_client::bench::Cluster>::leader(v::<&raft_client::bench::Cluster>()).await;}}
{async fn f(){let _:Option<replica::Notice>=<replica::Notices>::next(v::<&mut replica::Notices>()).await;}}
{async fn f(){let _:Result<(),protocol::client::SubmitError>=<raft::pipeline::machine_link::KnownMachine>::validate(v::<&raft::pipeline::machine_link::KnownMachine>(),v::<bytes::Bytes>()).await;}}
{async fn f(){let _:Result<(),protocol::client::operation::OperationError>=<raft::network::leaving::LeaveRequest>::outcome(v::<&raft::network::leaving::LeaveRequest>()).await;}}
{async fn f(){let _:Result<(),raft::process::RunError>=<raft::process::Running>::wait(v::<raft::process::Running>()).await;}}
{async fn f(){let _:Result<(),raft::process::RunError>=raft::process::run(v::<raft::settings::Config>(),v::<tokio::sync::watch::Receiver<raft::process::RunMode>>()).await;}}
{async fn f(){let _:Result<(),raft_client::Error>=<raft_client::Client>::close(v::<&raft_client::Client>()).await;}}
{async fn f(){let _:Result<(),raft_client::Error>=<raft_client::Client>::leave(v::<&raft_client::Client>(),v::<u64>(),v::<std::time::Duration>()).await;}}
{async fn f(){let _:Result<(),replica::ReplicaError>=<replica::Replica>::ended(v::<&replica::Replica>()).await;}}
{async fn f(){let _:Result<(),replica::ReplicaError>=<replica::Replica>::stop(v::<replica::Replica>()).await;}}
{async fn f(){let _:Result<(protocol::client::batch::Sender<protocol::client::batch::Call>,protocol::client::batch::Receiver<protocol::client::batch::Reply>,protocol::wire::Hello,),protocol::wire::ConnectError>=protocol::client::batch::connect(v::<&protocol::wire::Endpoint>(),v::<Option<&protocol::wire::Credentials>>(),v::<u128>(),v::<std::time::Duration>()).await;}}
{async fn f(){let _:Result<Option<raft::process::Running>,raft::process::RunError>=<raft::process::Running>::start(v::<raft::settings::Config>(),v::<tokio::sync::watch::Receiver<raft::process::RunMode>>()).await;}}
{async fn f(){let _:Result<Vec<protocol::client::MemberStatus>,raft_client::Error>=<raft_client::Client>::members(v::<&raft_client::Client>()).await;}}
{async fn f(){let _:Result<Vec<protocol::etcd::messages::Event>,raft_client::Error>=<raft_client::KeyWatch>::next(v::<&mut raft_client::KeyWatch>()).await;}}
{async fn f(){let _:Result<member::daemon::Daemon,member::daemon::DaemonError>=<member::daemon::Daemon>::start(v::<member::settings::Config>()).await;}}
{async fn f(){let _:Result<protocol::client::LeaderHint,raft_client::Error>=<raft_client::Client>::campaign(v::<&raft_client::Client>(),v::<u64>()).await;}}
{async fn f(){let _:Result<protocol::client::LeaderHint,raft_client::Error>=<raft_client::Client>::transfer(v::<&raft_client::Client>(),v::<Option<u64>>()).await;}}
{async fn f(){let _:Result<protocol::client::LogFilter,raft_client::Error>=<raft_client::Client>::log_filter(v::<&raft_client::Client>(),v::<Option<String>>()).await;}}
{async fn f(){let _:Result<protocol::client::NodeStatus,raft_client::Error>=<raft_client::Client>::status(v::<&raft_client::Client>()).await;}}
{async fn f(){let _:Result<protocol::client::NodeStatus,raft_client::Error>=<replica::Replica>::status(v::<&replica::Replica>()).await;}}
{async fn f(){let _:Result<protocol::client::WatchResponse,raft_client::Error>=<raft_client::Client>::watch(v::<&raft_client::Client>(),v::<u64>()).await;}}
{async fn f(){let _:Result<protocol::keys::ClusterKeys,protocol::keys::KeyFileError>=raft::process::joining::cluster_keys(v::<&raft::settings::Config>()).await;}}
{async fn f(){let _:Result<protocol::member::MemberServiceClient,protocol::wire::ConnectError>=protocol::member::connect(v::<&protocol::wire::Endpoint>(),v::<std::time::Duration>()).await;}}
{async fn f(){let _:Result<protocol::wire::Connection<protocol::client::ClientServiceClient>,protocol::wire::ConnectError>=protocol::client::connect(v::<&protocol::wire::Endpoint>(),v::<Option<&protocol::wire::Credentials>>(),v::<u128>(),v::<std::time::Duration>()).await;}}
{async fn f(){let _:Result<protocol::wire::Connection<protocol::client::health::HealthServiceClient>,protocol::wire::ConnectError>=protocol::client::health::connect(v::<&protocol::wire::Endpoint>(),v::<Option<&protocol::wire::Credentials>>(),v::<std::time::Duration>()).await;}}
{async fn f(){let _:Result<protocol::wire::Connection<protocol::client::health::MonitorServiceClient>,protocol::wire::ConnectError>=protocol::client::health::connect_monitor(v::<&protocol::wire::Endpoint>(),v::<Option<&protocol::wire::Credentials>>(),v::<std::time::Duration>()).await;}}
{async fn f(){let _:Result<protocol::wire::Connection<protocol::machine::StateMachineServiceClient>,protocol::wire::ConnectError>=protocol::machine::connect(v::<&protocol::wire::Endpoint>(),v::<u128>(),v::<u64>(),v::<u64>(),v::<std::time::Duration>()).await;}}
{async fn f(){let _:Result<protocol::wire::Connection<protocol::machine::versions::VersionServiceClient>,protocol::wire::ConnectError>=protocol::machine::versions::connect(v::<&std::path::Path>(),v::<std::time::Duration>()).await;}}
{async fn f(){let _:Result<protocol::wire::Connection<raft::network::peer_contract::PeerServiceClient>,protocol::wire::ConnectError>=raft::network::peer_contract::connect(v::<&protocol::wire::Endpoint>(),v::<&protocol::wire::Credentials>(),v::<protocol::wire::Hello>(),v::<std::time::Duration>()).await;}}
{async fn f(){let _:Result<protocol::wire::Hello,protocol::wire::HelloError>=<protocol::wire::Hello>::open(v::<protocol::wire::Hello>(),v::<&mut protocol::wire::Io>()).await;}}
{async fn f(){let _:Result<raft_client::Answer<bytes::Bytes>,raft_client::Error>=<raft_client::Client>::query(v::<&raft_client::Client>(),v::<bytes::Bytes>()).await;}}
{async fn f(){let _:Result<raft_client::Answer<protocol::kv::list::List>,raft_client::Error>=<raft_client::Client>::list(v::<&raft_client::Client>(),v::<protocol::kv::list::Range>()).await;}}
{async fn f(){let _:Result<raft_client::KeyWatch,raft_client::Error>=<raft_client::Client>::watch_keys(v::<&raft_client::Client>(),v::<protocol::etcd::KeyRange>(),v::<Option<u64>>()).await;}}
{async fn f(){let _:Result<raft_client::Receipt<bytes::Bytes>,raft_client::Error>=<raft_client::Client>::submit(v::<&raft_client::Client>(),v::<bytes::Bytes>()).await;}}
{async fn f(){let _:Result<raft_client::Recent<bytes::Bytes>,raft_client::Error>=<raft_client::Client>::query_recent(v::<&raft_client::Client>(),v::<bytes::Bytes>(),v::<std::time::Duration>()).await;}}
{async fn f(){let _:Result<raft_client::Recent<protocol::kv::list::List>,raft_client::Error>=<raft_client::Client>::list_recent(v::<&raft_client::Client>(),v::<protocol::kv::list::Range>(),v::<std::time::Duration>()).await;}}
{async fn f(){let _:Result<raft_client::SnapshotTaken,raft_client::Error>=<raft_client::Client>::snapshot(v::<&raft_client::Client>(),v::<u64>(),v::<std::time::Duration>()).await;}}
{async fn f(){let _:Result<raft_client::SnapshotTaken,raft_client::Error>=<replica::Replica>::snapshot(v::<&replica::Replica>()).await;}}
{async fn f(){let _:Result<raft_client::bench::Cluster,raft_client::Error>=<raft_client::bench::Cluster>::connect(v::<raft_client::Options>(),v::<usize>(),v::<bool>(),v::<raft_client::bench::Data>()).await;}}
{async fn f(){let _:Result<u64,raft::network::peer_contract::SnapshotRefusal>=<raft::snapshots::transfer::Receiver>::offer(v::<&raft::snapshots::transfer::Receiver>(),v::<raft::consensus::NodeId>(),v::<raft::network::peer_contract::SnapshotOffer>()).await;}}
{async fn f(){let _:Result<u64,raft::network::peer_contract::SnapshotRefusal>=<raft::snapshots::transfer::Receiver>::write(v::<&raft::snapshots::transfer::Receiver>(),v::<raft::consensus::NodeId>(),v::<raft::network::peer_contract::SnapshotPiece>()).await;}}
{async fn f(){let _:Result<u64,raft_client::Error>=<raft_client::Client>::quarantine(v::<&raft_client::Client>(),v::<u64>()).await;}}
{async fn f(){let _:Vec<(protocol::wire::Endpoint,Result<protocol::client::NodeStatus,String>,)>=<raft_client::Client>::status_of_all(v::<&raft_client::Client>()).await;}}
{async fn f(){let _:_=<raft::network::backlog::Backlog>::begin_read(v::<&raft::network::backlog::Backlog>()).await;}}
{async fn f(){let _:member::seeds::Resolved=<member::seeds::Resolver>::next(v::<&mut member::seeds::Resolver>()).await;}}
{async fn f(){let _:protocol::keys::ClusterKeys=<protocol::keys::KeyFile>::wait(v::<&protocol::keys::KeyFile>()).await;}}
{async fn f(){let _:protocol::wire::Io=<protocol::wire::Listener>::next_connection(v::<&protocol::wire::Listener>()).await;}}
{async fn f(){let _:protocol::wire::Io=raft::network::connection_limits::accept(v::<&protocol::wire::Listener>()).await;}}
{async fn f(){let _:std::io::Result<(protocol::wire::Io,Option<protocol::wire::Grant>,)>=<protocol::wire::Authenticator>::accept(v::<&protocol::wire::Authenticator>(),v::<protocol::wire::Io>()).await;}}
{async fn f(){let _:std::io::Result<Vec<std::net::SocketAddr>>=<protocol::wire::Hosts>::resolve(v::<&protocol::wire::Hosts>(),v::<&str>()).await;}}
{async fn f(){let _:std::io::Result<bool>=<protocol::wire::Io>::begins_with_tls(v::<&mut protocol::wire::Io>()).await;}}
{async fn f(){let _:std::io::Result<protocol::wire::Io>=<protocol::wire::Endpoint>::connect(v::<&protocol::wire::Endpoint>(),v::<Option<&protocol::wire::Credentials>>(),v::<std::time::Duration>()).await;}}
{async fn f(){let _:std::io::Result<protocol::wire::Io>=<protocol::wire::Listener>::accept(v::<&protocol::wire::Listener>()).await;}}
{async fn f(){let _:std::io::Result<protocol::wire::Listener>=<protocol::wire::Listener>::tcp(v::<&str>()).await;}}
{async fn f(){let _:std::io::Result<protocol::wire::Listener>=<protocol::wire::Listener>::unix(v::<&std::path::Path>()).await;}}
{async fn f(){let _:u128=<raft::membership::node::Node>::discovered_cluster(v::<&raft::membership::node::Node>()).await;}}
{async fn f(){let _:u128=<raft::membership::node::Node>::known_cluster(v::<&raft::membership::node::Node>()).await;}}
{async fn f(a1:(impl Into<bytes::Bytes>)){let _:Result<raft_client::Answer<Option<bytes::Bytes>>,raft_client::Error>=<raft_client::Client>::get(v::<&raft_client::Client>(),a1).await;}}
{async fn f(a1:(impl Into<bytes::Bytes>)){let _:Result<raft_client::Answer<bytes::Bytes>,raft_client::Error>=<replica::Replica>::query(v::<&replica::Replica>(),a1).await;}}
{async fn f(a1:(impl Into<bytes::Bytes>)){let _:Result<raft_client::Receipt<bool>,raft_client::Error>=<raft_client::Client>::delete(v::<&raft_client::Client>(),a1).await;}}
{async fn f(a1:(impl Into<bytes::Bytes>)){let _:Result<raft_client::Receipt<bytes::Bytes>,raft_client::Error>=<replica::Replica>::submit(v::<&replica::Replica>(),a1).await;}}
{async fn f(a1:(impl Into<bytes::Bytes>)){let _:Result<raft_client::Receipt<i64>,raft_client::Error>=<raft_client::Client>::incr(v::<&raft_client::Client>(),a1,v::<i64>()).await;}}
{async fn f(a1:(impl Into<bytes::Bytes>)){let _:Result<raft_client::Recent<Option<bytes::Bytes>>,raft_client::Error>=<raft_client::Client>::get_recent(v::<&raft_client::Client>(),a1,v::<std::time::Duration>()).await;}}
{async fn f(a1:(impl Into<bytes::Bytes>),a2:(impl Into<bytes::Bytes>)){let _:Result<raft_client::Receipt<()>,raft_client::Error>=<raft_client::Client>::put(v::<&raft_client::Client>(),a1,a2).await;}}
{async fn f(a1:(impl Into<bytes::Bytes>),a2:(impl Into<bytes::Bytes>)){let _:Result<raft_client::Receipt<()>,raft_client::Error>=<raft_client::Client>::put_with_ttl(v::<&raft_client::Client>(),a1,a2,v::<std::time::Duration>()).await;}}
{async fn f(a1:(impl Into<bytes::Bytes>),a2:(impl Into<bytes::Bytes>)){let _:Result<raft_client::Receipt<u64>,raft_client::Error>=<raft_client::Client>::append(v::<&raft_client::Client>(),a1,a2).await;}}
{async fn f(a1:(impl Into<bytes::Bytes>),a3:(impl Into<bytes::Bytes>)){let _:Result<raft_client::Receipt<protocol::kv::command::CasResult>,raft_client::Error>=<raft_client::Client>::compare_and_set(v::<&raft_client::Client>(),a1,v::<Option<bytes::Bytes>>(),a3).await;}}
{async fn f(a1:(impl state_machine::machine::Machine)){let _:Result<replica::Replica,replica::ReplicaError>=<replica::Replica>::start(v::<raft::settings::Config>(),a1).await;}}
{async fn f(a1:(impl std::future::Future<Output=()>)){let _:Result<(),member::daemon::DaemonError>=<member::daemon::Daemon>::run(v::<member::daemon::Daemon>(),a1).await;}}
{async fn f(a1:(impl std::future::Future<Output=()>)){let _:Result<(),state_machine::daemon::DaemonError>=state_machine::daemon::run(v::<state_machine::settings::Config>(),a1).await;}}
{async fn f(a2:(impl std::ops::FnMut(protocol::keys::ClusterKeys))){let _:()=<protocol::keys::KeyFile>::follow(v::<protocol::keys::KeyFile>(),v::<protocol::keys::ClusterKeys>(),a2).await;}}
{async fn f(a2:(impl std::ops::FnOnce(&protocol::wire::Hello)->Result<(),protocol::wire::HelloRefusal>)){let _:Result<protocol::wire::Hello,protocol::wire::HelloError>=<protocol::wire::Hello>::answer(v::<protocol::wire::Hello>(),v::<&mut protocol::wire::Io>(),a2).await;}}
{async fn f(a3:(impl std::ops::FnOnce(&protocol::wire::Hello)->Result<(),protocol::wire::HelloRefusal>)){let _:Result<protocol::wire::Hello,protocol::wire::HelloError>=<protocol::wire::Hello>::answer_as(v::<protocol::wire::Hello>(),v::<&[protocol::wire::Service]>(),v::<&mut protocol::wire::Io>(),a3).await;}}
{async fn f(a4:tokio::sync::watch::Receiver<(impl std::marker::Sized)>){let _:()=raft::pipeline::machine_link::notices::run(v::<raft::consensus::NodeId>(),v(),v::<tokio::sync::watch::Receiver<raft::pipeline::machine_link::KnownMachine>>(),v::<tokio::sync::watch::Receiver<Option<raft::consensus::NodeId>>>(),a4).await;}}
{async fn f<E,F>(a1:(impl std::ops::Fn(protocol::etcd::HistoryRequest)->F))where F:std::future::Future<Output=Result<protocol::etcd::HistoryPart,E>>{let _:Result<protocol::etcd::History,E>=protocol::etcd::read_history::<E,F>(v::<protocol::etcd::HistoryRequest>(),a1).await;}}
{async fn f<M,R>(a2:(impl std::ops::FnOnce(&mut state_machine::worker::LiveHost<M>)->Result<R,state_machine::machine::MachineError>+Send+'static))where M:state_machine::machine::Machine,R:Send+'static{let _:Result<R,protocol::machine::AccessError>=<state_machine::worker::MachineHandle<M>>::ask::<R>(v::<&state_machine::worker::MachineHandle<M>>(),v::<usize>(),a2).await;}}
{async fn f<M>(a1:(impl std::ops::FnOnce(&std::path::Path)->Result<M,state_machine::daemon::DaemonError>),a2:(impl std::future::Future<Output=()>))where M:state_machine::machine::Machine{let _:Result<(),state_machine::daemon::DaemonError>=state_machine::daemon::run_machine::<M>(v::<state_machine::settings::ProcessConfig>(),a1,a2).await;}}
{async fn f<Req,Resp,C,D,E>(a4:(impl std::ops::FnOnce(tarpc::client::Config,protocol::wire::Transport<tarpc::Response<Resp>,tarpc::ClientMessage<Req>>)->tarpc::client::NewClient<C,D>))where Req:serde::Serialize,Resp:serde::de::DeserializeOwned,D:std::future::Future<Output=Result<(),E>>+Send+'static{let _:Result<protocol::wire::Connection<C>,protocol::wire::ConnectError>=protocol::wire::connect::<Req,Resp,C,D,E>(v::<&protocol::wire::Endpoint>(),v::<Option<&protocol::wire::Credentials>>(),v::<protocol::wire::Hello>(),v::<std::time::Duration>(),a4).await;}}
{async fn f<Req,Resp,S>()where Req:serde::de::DeserializeOwned+tarpc::RequestName,Resp:serde::Serialize,S:tarpc::server::Serve<Req=Req,Resp=Resp>+Clone{let _:std::io::Result<()>=protocol::wire::serve_connection::<Req,Resp,S>(v::<protocol::wire::Io>(),v::<S>()).await;}}
{async fn f<S>()where S:protocol::client::ClientService+Clone{let _:std::io::Result<()>=protocol::client::serve::<S>(v::<protocol::wire::Io>(),v::<S>()).await;}}
{async fn f<S>()where S:protocol::client::health::HealthService+Clone{let _:std::io::Result<()>=protocol::client::health::serve::<S>(v::<protocol::wire::Io>(),v::<S>()).await;}}
{async fn f<S>()where S:protocol::machine::StateMachineService+Clone{let _:Result<(),protocol::wire::ServeError>=protocol::machine::serve::<S>(v::<protocol::wire::Io>(),v::<bool>(),v::<S>()).await;}}
{async fn f<S>()where S:protocol::machine::versions::VersionService+Clone{let _:Result<(),protocol::wire::ServeError>=protocol::machine::versions::serve::<S>(v::<protocol::wire::Io>(),v::<S>()).await;}}
{async fn f<S>()where S:protocol::member::MemberService+Clone{let _:Result<(),protocol::wire::ServeError>=protocol::member::serve::<S>(v::<protocol::wire::Io>(),v::<S>()).await;}}
{async fn f<S>()where S:raft::network::peer_contract::PeerService+Clone{let _:std::io::Result<()>=raft::network::peer_contract::serve::<S>(v::<protocol::wire::Io>(),v::<S>()).await;}}
{async fn f<S>()where S:tarpc::server::Serve<Req=protocol::client::ClientServiceRequest,Resp=protocol::client::ClientServiceResponse>+Clone{let _:std::io::Result<()>=protocol::client::batch::serve::<S>(v::<protocol::wire::Io>(),v::<S>()).await;}}
{async fn f<T,F>(a2:(impl std::ops::Fn(protocol::wire::Endpoint)->F))where F:std::future::Future<Output=Result<T,protocol::wire::ConnectError>>{let _:Result<T,protocol::wire::ConnectError>=<protocol::wire::Hosts>::connect::<T,F>(v::<&protocol::wire::Hosts>(),v::<&str>(),a2).await;}}
{async fn f<T>()where T:raft_client::bench::Target{let _:Result<raft_client::bench::Report,raft_client::bench::BenchError>=raft_client::bench::run::<T>(v::<&raft_client::bench::Workload>(),v::<Vec<T>>()).await;}}
{async fn f<T>()where T:serde::Serialize{let _:std::io::Result<()>=<protocol::client::batch::Sender<T>>::send(v::<&mut protocol::client::batch::Sender<T>>(),v::<Vec<T>>()).await;}}
{async fn f<T>()where T:serde::de::DeserializeOwned{let _:std::io::Result<Vec<T>>=<protocol::client::batch::Receiver<T>>::receive(v::<&mut protocol::client::batch::Receiver<T>>()).await;}}
{async fn f<This:protocol::client::ClientService>(){let _:Result<(),String>=<This as protocol::client::ClientService>::set_keys(v::<This>(),v::<tarpc::context::Context>(),v::<String>()).await;}}
{async fn f<This:protocol::client::ClientService>(){let _:Result<(),protocol::client::SubmitError>=<This as protocol::client::ClientService>::change_session(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::client::ChangeSession>()).await;}}
{async fn f<This:protocol::client::ClientService>(){let _:Result<protocol::client::Answer,protocol::client::QueryError>=<This as protocol::client::ClientService>::query(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::client::Query>()).await;}}
{async fn f<This:protocol::client::ClientService>(){let _:Result<protocol::client::JoinResponse,protocol::token::Denied>=<This as protocol::client::ClientService>::join(v::<This>(),v::<tarpc::context::Context>()).await;}}
{async fn f<This:protocol::client::ClientService>(){let _:Result<protocol::client::LogFilter,String>=<This as protocol::client::ClientService>::log_filter(v::<This>(),v::<tarpc::context::Context>(),v::<Option<String>>()).await;}}
{async fn f<This:protocol::client::ClientService>(){let _:Result<protocol::client::SessionOpened,protocol::client::SubmitError>=<This as protocol::client::ClientService>::open_session(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::client::OpenSession>()).await;}}
{async fn f<This:protocol::client::ClientService>(){let _:Result<protocol::client::Submitted,protocol::client::SubmitError>=<This as protocol::client::ClientService>::submit(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::client::Submit>()).await;}}
{async fn f<This:protocol::client::ClientService>(){let _:Result<protocol::client::WatchResponse,protocol::client::WatchError>=<This as protocol::client::ClientService>::watch(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::client::Watch>()).await;}}
{async fn f<This:protocol::client::ClientService>(){let _:Result<protocol::client::introduction::Introduction,protocol::token::Denied>=<This as protocol::client::ClientService>::introduce(v::<This>(),v::<tarpc::context::Context>(),v::<String>()).await;}}
{async fn f<This:protocol::client::ClientService>(){let _:Result<protocol::client::operation::OperationOutcome,protocol::client::operation::OperationError>=<This as protocol::client::ClientService>::operate(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::client::operation::Operate>()).await;}}
{async fn f<This:protocol::client::ClientService>(){let _:Vec<protocol::client::MemberStatus>=<This as protocol::client::ClientService>::members(v::<This>(),v::<tarpc::context::Context>()).await;}}
{async fn f<This:protocol::client::ClientService>(){let _:protocol::client::NodeStatus=<This as protocol::client::ClientService>::status(v::<This>(),v::<tarpc::context::Context>()).await;}}
{async fn f<This:protocol::client::health::HealthService>(){let _:protocol::client::NodeStatus=<This as protocol::client::health::HealthService>::node_status(v::<This>(),v::<tarpc::context::Context>()).await;}}
{async fn f<This:protocol::client::health::HealthService>(){let _:protocol::client::health::Health=<This as protocol::client::health::HealthService>::health(v::<This>(),v::<tarpc::context::Context>()).await;}}
{async fn f<This:protocol::client::health::MonitorService>(){let _:Option<protocol::client::effects::EffectsStatus>=<This as protocol::client::health::MonitorService>::effects_status(v::<This>(),v::<tarpc::context::Context>()).await;}}
{async fn f<This:protocol::client::health::MonitorService>(){let _:Result<(),String>=<This as protocol::client::health::MonitorService>::note_backup(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::client::backups::BackupNote>()).await;}}
{async fn f<This:protocol::client::health::MonitorService>(){let _:Result<bytes::Bytes,String>=<This as protocol::client::health::MonitorService>::read_snapshot(v::<This>(),v::<tarpc::context::Context>(),v::<u64>(),v::<u64>()).await;}}
{async fn f<This:protocol::client::health::MonitorService>(){let _:Result<protocol::client::effects::EffectsAnswer,String>=<This as protocol::client::health::MonitorService>::effects(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::client::effects::EffectsRequest>()).await;}}
{async fn f<This:protocol::client::health::MonitorService>(){let _:Result<protocol::client::health::Comparison,String>=<This as protocol::client::health::MonitorService>::compare(v::<This>(),v::<tarpc::context::Context>()).await;}}
{async fn f<This:protocol::client::health::MonitorService>(){let _:bytes::Bytes=<This as protocol::client::health::MonitorService>::report(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::client::health::Topic>()).await;}}
{async fn f<This:protocol::client::health::MonitorService>(){let _:protocol::client::NodeStatus=<This as protocol::client::health::MonitorService>::node_status(v::<This>(),v::<tarpc::context::Context>()).await;}}
{async fn f<This:protocol::client::health::MonitorService>(){let _:protocol::client::health::Health=<This as protocol::client::health::MonitorService>::health(v::<This>(),v::<tarpc::context::Context>()).await;}}
{async fn f<This:protocol::client::health::MonitorService>(){let _:protocol::level::LevelStatus=<This as protocol::client::health::MonitorService>::level(v::<This>(),v::<tarpc::context::Context>()).await;}}
{async fn f<This:protocol::client::health::MonitorService>(){let _:protocol::machine::versions::ProgramStatus=<This as protocol::client::health::MonitorService>::program(v::<This>(),v::<tarpc::context::Context>()).await;}}
{async fn f<This:protocol::machine::StateMachineService>(){let _:Result<(),protocol::machine::AccessError>=<This as protocol::machine::StateMachineService>::discard(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::machine::Discard>()).await;}}
{async fn f<This:protocol::machine::StateMachineService>(){let _:Result<(),protocol::machine::AccessError>=<This as protocol::machine::StateMachineService>::notify(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::machine::Notify>()).await;}}
{async fn f<This:protocol::machine::StateMachineService>(){let _:Result<protocol::machine::Applied,protocol::machine::ApplyError>=<This as protocol::machine::StateMachineService>::apply(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::machine::Apply>()).await;}}
{async fn f<This:protocol::machine::StateMachineService>(){let _:Result<protocol::machine::CommandResult,protocol::machine::QueryError>=<This as protocol::machine::StateMachineService>::query(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::machine::Query>()).await;}}
{async fn f<This:protocol::machine::StateMachineService>(){let _:Result<protocol::machine::Info,protocol::machine::AttachError>=<This as protocol::machine::StateMachineService>::attach(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::machine::Attach>()).await;}}
{async fn f<This:protocol::machine::StateMachineService>(){let _:Result<protocol::machine::Info,protocol::machine::RestoreError>=<This as protocol::machine::StateMachineService>::finish_restore(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::machine::FinishRestore>()).await;}}
{async fn f<This:protocol::machine::StateMachineService>(){let _:Result<protocol::machine::Restoring,protocol::machine::RestoreError>=<This as protocol::machine::StateMachineService>::begin_restore(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::machine::BeginRestore>()).await;}}
{async fn f<This:protocol::machine::StateMachineService>(){let _:Result<protocol::machine::Restoring,protocol::machine::RestoreError>=<This as protocol::machine::StateMachineService>::write_restore(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::machine::WriteRestore>()).await;}}
{async fn f<This:protocol::machine::StateMachineService>(){let _:Result<protocol::machine::SnapshotChunk,protocol::machine::SnapshotError>=<This as protocol::machine::StateMachineService>::read_snapshot(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::machine::ReadSnapshot>()).await;}}
{async fn f<This:protocol::machine::StateMachineService>(){let _:Result<protocol::machine::SnapshotInfo,protocol::machine::SnapshotError>=<This as protocol::machine::StateMachineService>::begin_snapshot(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::machine::BeginSnapshot>()).await;}}
{async fn f<This:protocol::machine::StateMachineService>(){let _:Result<protocol::machine::ValidationResult,protocol::machine::AccessError>=<This as protocol::machine::StateMachineService>::validate(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::machine::Validate>()).await;}}
{async fn f<This:protocol::machine::versions::VersionService>(){let _:Result<protocol::machine::versions::Offer,String>=<This as protocol::machine::versions::VersionService>::offer(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::machine::versions::Version>(),v::<bool>()).await;}}
{async fn f<This:protocol::machine::versions::VersionService>(){let _:Result<protocol::machine::versions::Version,String>=<This as protocol::machine::versions::VersionService>::keep(v::<This>(),v::<tarpc::context::Context>()).await;}}
{async fn f<This:protocol::machine::versions::VersionService>(){let _:Result<std::path::PathBuf,String>=<This as protocol::machine::versions::VersionService>::open_trial(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::machine::versions::Version>()).await;}}
{async fn f<This:protocol::machine::versions::VersionService>(){let _:bool=<This as protocol::machine::versions::VersionService>::has_changed(v::<This>(),v::<tarpc::context::Context>()).await;}}
{async fn f<This:protocol::machine::versions::VersionService>(){let _:protocol::machine::versions::Report=<This as protocol::machine::versions::VersionService>::follow(v::<This>(),v::<tarpc::context::Context>(),v::<Option<protocol::machine::versions::Version>>()).await;}}
{async fn f<This:protocol::member::MemberService>(){let _:()=<This as protocol::member::MemberService>::join(v::<This>(),v::<tarpc::context::Context>()).await;}}
{async fn f<This:protocol::member::MemberService>(){let _:()=<This as protocol::member::MemberService>::leave(v::<This>(),v::<tarpc::context::Context>()).await;}}
{async fn f<This:protocol::member::MemberService>(){let _:Result<(),protocol::member::TagsError>=<This as protocol::member::MemberService>::set_tags(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::member::Tags>()).await;}}
{async fn f<This:protocol::member::MemberService>(){let _:protocol::member::View=<This as protocol::member::MemberService>::watch(v::<This>(),v::<tarpc::context::Context>(),v::<u64>()).await;}}
{async fn f<This:raft::network::peer_contract::PeerService>(){let _:()=<This as raft::network::peer_contract::PeerService>::timeout_now(v::<This>(),v::<tarpc::context::Context>(),v::<raft::consensus::Term>()).await;}}
{async fn f<This:raft::network::peer_contract::PeerService>(){let _:Result<u64,raft::network::peer_contract::SnapshotRefusal>=<This as raft::network::peer_contract::PeerService>::offer_snapshot(v::<This>(),v::<tarpc::context::Context>(),v::<raft::network::peer_contract::SnapshotOffer>()).await;}}
{async fn f<This:raft::network::peer_contract::PeerService>(){let _:Result<u64,raft::network::peer_contract::SnapshotRefusal>=<This as raft::network::peer_contract::PeerService>::write_snapshot(v::<This>(),v::<tarpc::context::Context>(),v::<raft::network::peer_contract::SnapshotPiece>()).await;}}
{async fn f<This:raft::network::peer_contract::PeerService>(){let _:raft::network::peer_contract::Answers=<This as raft::network::peer_contract::PeerService>::forward(v::<This>(),v::<tarpc::context::Context>(),v::<Vec<(raft::network::peer_contract::Forward,u32,)>>()).await;}}
{async fn f<This:raft::network::peer_contract::PeerService>(){let _:raft::network::peer_contract::Answers=<This as raft::network::peer_contract::PeerService>::forward_rest(v::<This>(),v::<tarpc::context::Context>(),v::<u64>()).await;}}
{async fn f<This:raft::network::peer_contract::PeerService>(){let _:raft::network::peer_contract::AppendReply=<This as raft::network::peer_contract::PeerService>::append_entries(v::<This>(),v::<tarpc::context::Context>(),v::<raft::network::peer_contract::AppendEntries>()).await;}}
{async fn f<This:raft::network::peer_contract::PeerService>(){let _:raft::network::peer_contract::BallotReply=<This as raft::network::peer_contract::PeerService>::pre_vote(v::<This>(),v::<tarpc::context::Context>(),v::<raft::network::peer_contract::Ballot>()).await;}}
{async fn f<This:raft::network::peer_contract::PeerService>(){let _:raft::network::peer_contract::BallotReply=<This as raft::network::peer_contract::PeerService>::request_vote(v::<This>(),v::<tarpc::context::Context>(),v::<raft::network::peer_contract::Ballot>()).await;}}
{async fn f<This:raft::network::peer_contract::PeerService>(){let _:raft::network::peer_contract::Greeting=<This as raft::network::peer_contract::PeerService>::greet(v::<This>(),v::<tarpc::context::Context>(),v::<raft::network::peer_contract::Greeting>()).await;}}
{async fn f<This:raft::network::peer_contract::PeerService>(){let _:raft::network::peer_contract::InstallReply=<This as raft::network::peer_contract::PeerService>::install_snapshot(v::<This>(),v::<tarpc::context::Context>(),v::<raft::network::peer_contract::InstallSnapshot>()).await;}}
{fn f()where member::codec::Codec:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where member::codec::DatagramError:Clone+Copy+Eq+Ord+PartialEq+PartialOrd+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where member::daemon::Daemon:Send+Sync{}}
{fn f()where member::daemon::DaemonError:From<member::store::StoreError>+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where member::key::Key:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where member::key::KeyId:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where member::key::KeyRing:Clone+Default+Send+Sync+std::fmt::Debug{}}
{fn f()where member::seeds::Resolved:Send+Sync+std::fmt::Debug{}}
{fn f()where member::seeds::Resolver:Send+Sync+std::fmt::Debug{}}
{fn f()where member::seeds::Seed:Clone+Eq+Ord+PartialEq+PartialOrd+Send+Sync+std::fmt::Debug+std::fmt::Display+std::str::FromStr{}}
{fn f()where member::seeds::SeedError:Clone+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where member::settings::Config:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where member::settings::Flags:Send+Sync+clap::Parser+protocol::settings::DaemonSettings+serde::Serialize+std::fmt::Debug{}}
{fn f()where member::store::Saved:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where member::store::Store:Send+Sync+std::fmt::Debug{}}
{fn f()where member::store::StoreError:Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where member::swim::Datagram:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where member::swim::DropReason:Clone+Copy+Eq+From<member::codec::DatagramError>+From<member::swim::MalformedBody>+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where member::swim::Event:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where member::swim::Incarnation:Clone+Copy+Default+Eq+Ord+PartialEq+PartialOrd+Send+Sync+serde::Serialize+std::fmt::Debug+std::fmt::Display+std::hash::Hash{}}
{fn f()where member::swim::MalformedBody:Clone+Copy+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where member::swim::MemberId:Clone+Copy+Eq+Ord+PartialEq+PartialOrd+Send+Sync+serde::Serialize+std::fmt::Debug+std::fmt::Display+std::hash::Hash{}}
{fn f()where member::swim::Output:Default+Send+Sync+std::fmt::Debug{}}
{fn f()where member::swim::Profile:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where member::swim::Settings:Clone+Copy+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where member::swim::Start:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where member::swim::Status:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where member::swim::Swim:Send+Sync{}}
{fn f()where member::swim::message::BodyWriter:Send+Sync+std::fmt::Debug{}}
{fn f()where member::swim::message::Envelope:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where member::swim::message::Message:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where member::swim::message::Update:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::Answer:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::ChangeSession:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::ClientServiceRequest:Send+Sync+serde::Serialize+std::fmt::Debug+tarpc::RequestName{}}
{fn f()where protocol::client::ClientServiceResponse:Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::CommandId:Clone+Copy+Eq+Ord+PartialEq+PartialOrd+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::client::CommittedEntry:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::EntryKind:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::JoinResponse:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::LeaderHint:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::LogFilter:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::MemberStatus:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::NodeStatus:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::OpenSession:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::Outcome:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::Query:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::QueryError:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::client::SessionChange:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::SessionOpened:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::Submit:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::SubmitError:Clone+Eq+From<protocol::token::Denied>+PartialEq+Send+Sync+serde::Serialize+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::client::Submitted:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::Watch:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::WatchError:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::client::WatchResponse:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::backups::BackupNote:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::backups::Backups:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::batch::Call:Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::batch::Reply:Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::decisions::Decision:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::decisions::What:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::client::effects::EffectsAnswer:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::effects::EffectsRequest:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::effects::EffectsStatus:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::effects::WaitingEffect:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::health::Comparison:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::health::Health:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::health::HealthServiceRequest:Send+Sync+serde::Serialize+std::fmt::Debug+tarpc::RequestName{}}
{fn f()where protocol::client::health::HealthServiceResponse:Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::health::MonitorServiceRequest:Send+Sync+serde::Serialize+std::fmt::Debug+tarpc::RequestName{}}
{fn f()where protocol::client::health::MonitorServiceResponse:Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::health::Topic:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::introduction::Introduction:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::introduction::IntroductionError:Clone+Eq+From<protocol::member::TagsError>+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::client::operation::Operate:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::operation::Operation:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::operation::OperationError:Clone+Eq+From<protocol::token::Denied>+PartialEq+Send+Sync+serde::Serialize+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::client::operation::OperationOutcome:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::overview::CommandRow:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::overview::LogLine:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::overview::Machine:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::overview::NodeRow:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::overview::Overview:Clone+Default+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::overview::Second:Clone+Copy+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::overview::StoreSize:Clone+Copy+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::overview::Verdict:Clone+Copy+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::recent::RecentAnswer:Clone+Eq+From<protocol::client::Answer>+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::recent::RecentQuery:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::etcd::History:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::etcd::HistoryPart:Clone+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::etcd::HistoryRequest:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Call+std::fmt::Debug{}}
{fn f()where protocol::etcd::KeyRange:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::etcd::Place:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::etcd::RangePart:Clone+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::etcd::Refusal:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::etcd::Request:Clone+Default+Eq+From<protocol::etcd::HistoryRequest>+From<protocol::etcd::messages::CompactionRequest>+From<protocol::etcd::messages::DeleteRangeRequest>+From<protocol::etcd::messages::LeaseGrantRequest>+From<protocol::etcd::messages::LeaseKeepAliveRequest>+From<protocol::etcd::messages::LeaseLeasesRequest>+From<protocol::etcd::messages::LeaseRevokeRequest>+From<protocol::etcd::messages::LeaseTimeToLiveRequest>+From<protocol::etcd::messages::PutRequest>+From<protocol::etcd::messages::RangeRequest>+From<protocol::etcd::messages::TxnRequest>+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::AlarmAction:Clone+Copy+Default+Eq+PartialEq+Send+Sync+std::convert::TryFrom<i32>+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::AlarmRequest:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::AuthenticateRequest:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::AuthenticateResponse:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::CampaignResponse:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::CompactionRequest:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Call+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::Compare:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::CompareResult:Clone+Copy+Default+Eq+PartialEq+Send+Sync+std::convert::TryFrom<i32>+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::CompareTarget:Clone+Copy+Default+Eq+PartialEq+Send+Sync+std::convert::TryFrom<i32>+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::DeleteRangeRequest:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Call+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::DeleteRangeResponse:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::Done:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::Empty:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::Event:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::EventType:Clone+Copy+Default+Eq+PartialEq+Send+Sync+std::convert::TryFrom<i32>+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::Filter:Clone+Copy+Default+Eq+PartialEq+Send+Sync+std::convert::TryFrom<i32>+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::HashRequest:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::HashResponse:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::KeyValue:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::LeaderKey:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::LeaderRequest:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::LeaderResponse:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::LeaseGrantRequest:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Call+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::LeaseKeepAliveRequest:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Call+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::LeaseLeasesRequest:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Call+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::LeaseLeasesResponse:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::LeaseResponse:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::LeaseRevokeRequest:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Call+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::LeaseStatus:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::LeaseTimeToLiveRequest:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Call+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::LeaseTimeToLiveResponse:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::LockRequest:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::LockResponse:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::Member:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::MemberListResponse:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::MoveLeaderRequest:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::ProclaimRequest:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::PutRequest:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Call+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::PutResponse:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::RangeRequest:Clone+Default+Eq+From<protocol::etcd::KeyRange>+PartialEq+Send+Sync+protocol::etcd::Call+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::RangeResponse:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::RequestOp:Clone+Default+Eq+From<protocol::etcd::messages::DeleteRangeRequest>+From<protocol::etcd::messages::PutRequest>+From<protocol::etcd::messages::RangeRequest>+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::ResponseHeader:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::ResponseOp:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::SnapshotResponse:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::SortOrder:Clone+Copy+Default+Eq+PartialEq+Send+Sync+std::convert::TryFrom<i32>+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::SortTarget:Clone+Copy+Default+Eq+PartialEq+Send+Sync+std::convert::TryFrom<i32>+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::StatusResponse:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::TxnRequest:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Call+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::TxnResponse:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::UnlockRequest:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::WatchCancelRequest:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::WatchCreateRequest:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::WatchRequest:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::WatchResponse:Clone+Default+Eq+PartialEq+Send+Sync+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::keys::ClusterKey:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::keys::ClusterKeys:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug+std::str::FromStr{}}
{fn f()where protocol::keys::KeyError:Clone+Copy+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::keys::KeyFile:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::keys::KeyFileError:Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::kv::command::CasResult:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::kv::command::CommandError:Clone+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::kv::command::MalformedAnswer:Clone+Copy+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::kv::command::TransactionResult:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::kv::command::Versioned:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::kv::list::KeyValue:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::kv::list::List:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::kv::list::ListEncoder:Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::kv::list::Range:Clone+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::kv::table::Command:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::kv::table::Reply:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::kv::table::Verb:Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::level::LevelStatus:Clone+Copy+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::AccessError:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::machine::Applied:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::Apply:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::ApplyError:Clone+Eq+From<protocol::machine::AccessError>+From<protocol::machine::entries::BlobError>+PartialEq+Send+Sync+serde::Serialize+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::machine::Attach:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::AttachError:Clone+Eq+From<protocol::machine::AccessError>+PartialEq+Send+Sync+serde::Serialize+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::machine::BeginRestore:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::BeginSnapshot:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::CommandResult:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::Discard:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::FinishRestore:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::Info:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::LogId:Clone+Copy+Default+Eq+Ord+PartialEq+PartialOrd+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::machine::Notice:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::Notify:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::Query:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::QueryError:Clone+Eq+From<protocol::machine::AccessError>+PartialEq+Send+Sync+serde::Serialize+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::machine::ReadSnapshot:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::RestoreError:Clone+Eq+From<protocol::machine::AccessError>+PartialEq+Send+Sync+serde::Serialize+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::machine::Restoring:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::SnapshotChunk:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::SnapshotError:Clone+Eq+From<protocol::machine::AccessError>+PartialEq+Send+Sync+serde::Serialize+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::machine::SnapshotInfo:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::StateMachineServiceRequest:Send+Sync+serde::Serialize+std::fmt::Debug+tarpc::RequestName{}}
{fn f()where protocol::machine::StateMachineServiceResponse:Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::Validate:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::ValidationResult:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::WriteRestore:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::agenda::Agenda:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::agenda::Attempt:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::agenda::Call:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::agenda::Effect:Clone+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::agenda::Event:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::agenda::Position:Clone+Copy+Default+Eq+Ord+PartialEq+PartialOrd+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::agenda::Report:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::agenda::Review:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::agenda::Summary:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::entries::BlobError:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::machine::entries::Entries:Clone+Send+Sync+std::fmt::Debug+std::iter::Iterator{}}
{fn f()where protocol::machine::entries::Entry:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::machine::entries::EntryBlob:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::entries::EntryBlobBuilder:Default+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::machine::entries::EntryHeader:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::machine::entries::EntryKind:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::machine::queries::Answers:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::queries::Queries:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::snapshot::ParseError:Clone+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::machine::snapshot::Relabel:Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::machine::snapshot::SnapshotParser:Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::machine::snapshot::SnapshotReader:Send+std::fmt::Debug{}}
{fn f()where protocol::machine::versions::Offer:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::versions::ProgramStatus:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::versions::Report:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::versions::Stage:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::versions::Version:Clone+Copy+Eq+Ord+PartialEq+PartialOrd+Send+Sync+serde::Serialize+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::machine::versions::VersionServiceRequest:Send+Sync+serde::Serialize+std::fmt::Debug+tarpc::RequestName{}}
{fn f()where protocol::machine::versions::VersionServiceResponse:Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::member::MemberServiceRequest:Send+Sync+serde::Serialize+std::fmt::Debug+tarpc::RequestName{}}
{fn f()where protocol::member::MemberServiceResponse:Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::member::MemberView:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::member::State:Clone+Copy+Eq+Ord+PartialEq+PartialOrd+Send+Sync+serde::Serialize+std::fmt::Debug+std::fmt::Display+std::hash::Hash{}}
{fn f()where protocol::member::Tags:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::member::TagsError:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::member::View:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::settings::Common:Clone+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::settings::File:Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::settings::Merged:Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::settings::Preset:Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::settings::Program:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::settings::Retired:Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::settings::Row:Clone+Send+Sync+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::settings::SettingError:Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::settings::Source:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::settings::Sources:Clone+Default+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::settings::log::LogFormat:Clone+Copy+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::token::Denied:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::token::MalformedToken:Clone+Copy+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::token::Role:Clone+Copy+Eq+Ord+PartialEq+PartialOrd+Send+Sync+serde::Serialize+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::token::Token:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug+std::fmt::Display+std::str::FromStr{}}
{fn f()where protocol::wire::Authenticator:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::wire::Codec:Clone+Copy+Default+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::wire::ConnectError:Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::wire::Credentials:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::wire::Endpoint:Clone+Eq+Ord+PartialEq+PartialOrd+Send+Sync+std::fmt::Debug+std::fmt::Display+std::str::FromStr{}}
{fn f()where protocol::wire::EndpointError:Clone+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::wire::Grant:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::wire::Hello:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::wire::HelloError:From<std::io::Error>+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::wire::HelloRefusal:Clone+Copy+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::wire::Hosts:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::wire::Io:Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::wire::Listener:Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::wire::MalformedMessage:Clone+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::wire::PublicKey:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::wire::ServeError:From<protocol::wire::HelloError>+From<std::io::Error>+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::wire::Service:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::backoff::Backoff:Clone+Copy+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::command::Command:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::command::Kind:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::AppendOutcome:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::consensus::AppendRequest:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::AppendResponse:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::consensus::BatchNo:Clone+Copy+Default+Eq+Ord+PartialEq+PartialOrd+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::Config:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::Entry:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::consensus::Envelope:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::Event:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::Fetch:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::HardState:Clone+Copy+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::consensus::Index:Clone+Copy+Default+Eq+Ord+PartialEq+PartialOrd+Send+Sync+serde::Serialize+std::fmt::Debug+std::fmt::Display+std::hash::Hash{}}
{fn f()where raft::consensus::Input:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::LogId:Clone+Copy+Default+Eq+Ord+PartialEq+PartialOrd+Send+Sync+serde::Serialize+std::fmt::Debug+std::fmt::Display+std::hash::Hash{}}
{fn f()where raft::consensus::MachineState:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::Membership:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::consensus::MembershipChange:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::Message:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::NodeId:Clone+Copy+Eq+Ord+PartialEq+PartialOrd+Send+Sync+serde::Serialize+std::fmt::Debug+std::fmt::Display+std::hash::Hash{}}
{fn f()where raft::consensus::NodeInfo:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::consensus::Output:Clone+Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::Payload:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::consensus::PeerStatus:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::Persist:Clone+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::Proposal:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::ProposalError:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::ProposalId:Clone+Copy+Eq+Ord+PartialEq+PartialOrd+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::Raft:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::ReadId:Clone+Copy+Eq+Ord+PartialEq+PartialOrd+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::Restored:Clone+Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::RoleName:Clone+Copy+Eq+Ord+PartialEq+PartialOrd+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::SnapshotMeta:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::consensus::SnapshotResponse:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::consensus::Status:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::Term:Clone+Copy+Default+Eq+Ord+PartialEq+PartialOrd+Send+Sync+serde::Serialize+std::fmt::Debug+std::fmt::Display+std::hash::Hash{}}
{fn f()where raft::consensus::Token:Clone+Copy+Default+Eq+Ord+PartialEq+PartialOrd+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::consensus::VoteRequest:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::consensus::VoteResponse:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::counters::Metrics:Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::counters::Queries:Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::counters::Submits:Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::counters::Ticket:Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::counters::Tickets:Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::fatal::FatalError:From<raft::fatal::OtherCluster>+From<raft::membership::identity::IdentityError>+From<raft::snapshots::storage::SnapshotDamage>+From<raft::wal::ReadError>+From<raft::wal::WriteError>+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::fatal::OtherCluster:Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::membership::autopilot::Autopilot:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::membership::autopilot::GossipMember:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::membership::autopilot::LeaveAnswer:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::membership::autopilot::Policy:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::membership::identity::DataDir:Send+std::fmt::Debug{}}
{fn f()where raft::membership::identity::Identity:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::membership::identity::IdentityError:Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::membership::node::Node:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::membership::peer_list::Difference:Clone+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::membership::peer_list::PeerList:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::membership::peer_list::PeerListError:From<std::io::Error>+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::membership::starts::Proof:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::membership::starts::Start:Clone+Copy+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::membership::starts::Testimony:Clone+Copy+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::network::backlog::Backlog:Clone+Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::network::connection_limits::ConnectionLimits:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::network::connection_limits::SilentConnections:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::network::forward::Failure:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::network::forward::ForwardItem:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::network::gossip_link::GossipView:Clone+Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::network::http::Connections:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::network::inbound::Admitted:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::network::inbound::Inbound:Clone+Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::network::leaving::LeaveRequest:Send+Sync+std::fmt::Debug+std::ops::Drop{}}
{fn f()where raft::network::leaving::Leaver:Send+Sync{}}
{fn f()where raft::network::leaving::Leaving:Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::network::peer_contract::Answers:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::network::peer_contract::AppendEntries:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::network::peer_contract::Ballot:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::network::peer_contract::Forward:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::network::peer_contract::ForwardResponse:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::network::peer_contract::Greeting:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::network::peer_contract::InstallSnapshot:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::network::peer_contract::Majority:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::network::peer_contract::PeerServiceRequest:Send+Sync+serde::Serialize+std::fmt::Debug+tarpc::RequestName{}}
{fn f()where raft::network::peer_contract::PeerServiceResponse:Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::network::peer_contract::SnapshotOffer:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::network::peer_contract::SnapshotPiece:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::network::peer_contract::SnapshotRefusal:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::network::peer_search::Introductions:Clone+Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::network::peer_search::PeerSearch:Send+Sync{}}
{fn f()where raft::network::peers::Peers:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::network::peers::Route:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::network::server::LastOverview:Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::network::server::Shared:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::network::server::Watchers:Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_commits::Capture:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_commits::CaptureRefused:Clone+Copy+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::pipeline::digest_commits::CommitsEvent:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_commits::CommitsStatus:Clone+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_commits::DigestCommits:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_commits::Findings:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_commits::MachineCall:Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_commits::MachineEvent:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_commits::MachineTask:Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_commits::Raised:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_commits::Read:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_commits::Reads:Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_commits::Versions:Clone+Copy+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_entries::AgedMark:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_entries::Condition:Clone+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_entries::CopyAge:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_entries::DigestEntries:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_entries::EntriesActions:Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_entries::EntriesEvent:From<raft::process::tasks::Synced>+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_entries::FetchFor:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_entries::Greeted:Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_entries::Heard:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_entries::Mark:Clone+Copy+Eq+Ord+PartialEq+PartialOrd+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_entries::Submission:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_entries::Turn:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_entries::Verdicts:Clone+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::entries::MalformedEntries:Clone+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::pipeline::machine_link::KnownMachine:Clone+Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::machine_link::RaftIdentity:Clone+Copy+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::machine_link::SourceError:Clone+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::pipeline::machine_link::versions::OwnFiles:Clone+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::machine_link::versions::Trial:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::pending::Pending:Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::pending::Waiting:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::switches::Standing:Clone+Copy+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::pipeline::switches::Wish:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::process::RunError:From<protocol::keys::KeyFileError>+From<raft::fatal::FatalError>+From<raft::fatal::OtherCluster>+From<raft::membership::identity::IdentityError>+From<raft::snapshots::continuity::LogSnapshotMismatch>+From<raft::snapshots::storage::SnapshotError>+From<raft::wal::OpenError>+From<std::io::Error>+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::process::RunMode:Clone+Copy+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::process::Running:Send+Sync{}}
{fn f()where raft::process::StorageOptions:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::process::Stored:Send{}}
{fn f()where raft::process::tasks::PipelineTask:Send+Sync{}}
{fn f()where raft::process::tasks::Synced:Clone+Copy+Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::session::SessionTable:Clone+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::session::SessionTableError:Clone+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::session::SessionTableHeader:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::session::Sessions:Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::session::Verdict:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::settings::Bootstrap:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::settings::ClientAccess:Clone+Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::settings::ClientAuth:Clone+Copy+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::settings::Config:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::settings::Discovery:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::settings::Settings:Clone+Send+Sync+clap::Parser+protocol::settings::DaemonSettings+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::settings::Timings:Clone+Copy+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::snapshots::capture::Schedule:Clone+Copy+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::snapshots::capture::Snapshotter:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::snapshots::continuity::Joined:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::snapshots::continuity::LogSnapshotMismatch:Clone+Copy+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::snapshots::local::LocalSnapshots:Clone+Send+Sync+raft::pipeline::machine_link::SnapshotSource+std::fmt::Debug{}}
{fn f()where raft::snapshots::rate_limiter::RateLimiter:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::snapshots::storage::IncomingSnapshot:Send+Sync{}}
{fn f()where raft::snapshots::storage::Inspection:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::snapshots::storage::NewSnapshot:Send+Sync+std::ops::Drop{}}
{fn f()where raft::snapshots::storage::SnapshotDamage:Clone+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::snapshots::storage::SnapshotError:From<raft::snapshots::storage::SnapshotDamage>+From<raft::wal::DiskError>+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::snapshots::storage::SnapshotId:Clone+Copy+Eq+Ord+PartialEq+PartialOrd+Send+Sync+serde::Serialize+std::fmt::Debug+std::fmt::Display+std::hash::Hash{}}
{fn f()where raft::snapshots::storage::SnapshotReader:Send+Sync{}}
{fn f()where raft::snapshots::storage::Store:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::snapshots::storage::StoredSnapshot:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::snapshots::transfer::Receiver:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::snapshots::transfer::Senders:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::snapshots::transfer::SendersContext:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::wal::Damage:Clone+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::wal::DiskError:Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::wal::Durable:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::wal::Inspection:Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::wal::InvalidRecord:Clone+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::wal::Item:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::wal::LogState:Clone+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::wal::OpenError:From<raft::wal::Damage>+From<raft::wal::DiskError>+From<raft::wal::ReadError>+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::wal::Options:Clone+Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::wal::Question:Clone+Copy+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::wal::ReadError:From<raft::wal::Damage>+From<raft::wal::DiskError>+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::wal::RealDisk:Clone+Copy+Default+Send+Sync+raft::wal::Disk+std::fmt::Debug{}}
{fn f()where raft::wal::Request:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::wal::SegmentSummary:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::wal::SyncCost:Clone+Copy+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::wal::Wal:Send{}}
{fn f()where raft::wal::WalEvent:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::wal::Worker:Send{}}
{fn f()where raft::wal::WriteError:From<raft::wal::DiskError>+From<raft::wal::InvalidRecord>+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::wal::Writer:Send+Sync+std::ops::Drop{}}
{fn f()where raft_client::Client:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where raft_client::Error:Clone+Eq+From<protocol::kv::command::MalformedAnswer>+From<raft_client::Refusal>+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft_client::KeyWatch:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where raft_client::Options:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where raft_client::Refusal:Clone+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft_client::SnapshotTaken:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft_client::Tried:Clone+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft_client::bench::BenchError:Clone+Eq+From<raft_client::Error>+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft_client::bench::Cluster:Send+Sync+std::fmt::Debug{}}
{fn f()where raft_client::bench::ClusterClient:Send+Sync+raft_client::bench::Target+std::fmt::Debug{}}
{fn f()where raft_client::bench::Data:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where raft_client::bench::Kind:Clone+Copy+Eq+Ord+PartialEq+PartialOrd+Send+Sync+std::fmt::Debug{}}
{fn f()where raft_client::bench::Latency:Clone+Copy+Default+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft_client::bench::Report:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where raft_client::bench::Second:Clone+Copy+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft_client::bench::Workload:Clone+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where replica::Notice:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where replica::Notices:Send+Sync+std::fmt::Debug{}}
{fn f()where replica::Replica:Send+Sync+std::fmt::Debug+std::ops::Drop{}}
{fn f()where replica::ReplicaError:Clone+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where state_machine::attachment::AttachmentFile:Send+Sync+state_machine::attachment::AttachmentStore+std::fmt::Debug{}}
{fn f()where state_machine::attachment::MemoryAttachment:Default+Send+Sync+state_machine::attachment::AttachmentStore+std::fmt::Debug{}}
{fn f()where state_machine::bindings::Answer:Default+Send+Sync+std::fmt::Debug{}}
{fn f()where state_machine::bindings::Encoding:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where state_machine::bindings::Message:Send+Sync+std::fmt::Debug{}}
{fn f()where state_machine::bindings::NoAnswer:Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where state_machine::bindings::error::ProgramError:Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where state_machine::bindings::process::CommandLine:Send+Sync+state_machine::bindings::program::Launcher+std::fmt::Debug{}}
{fn f()where state_machine::bindings::process::Process:Send+state_machine::bindings::program::Conversation+std::fmt::Debug+std::ops::Drop{}}
{fn f()where state_machine::bindings::socket::SocketLauncher:Send+Sync+state_machine::bindings::program::Launcher+std::fmt::Debug{}}
{fn f()where state_machine::daemon::DaemonError:From<state_machine::machine::MachineError>+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where state_machine::host::PinnedSnapshot:Send+Sync+std::fmt::Debug{}}
{fn f()where state_machine::kv::DiskEngine:Send+Sync+state_machine::kv::Engine{}}
{fn f()where state_machine::kv::MemoryEngine:Default+Send+Sync+state_machine::kv::Engine+std::fmt::Debug{}}
{fn f()where state_machine::machine::Attachment:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where state_machine::machine::Comparable:Send{}}
{fn f()where state_machine::machine::Equality:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where state_machine::machine::MachineError:From<state_machine::bindings::error::ProgramError>+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where state_machine::machine::NoSnapshot:Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where state_machine::machine::RestoreFailure:From<protocol::machine::snapshot::ParseError>+From<state_machine::machine::MachineError>+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where state_machine::register::Register:Default+Send+Sync+state_machine::machine::Machine+std::fmt::Debug{}}
{fn f()where state_machine::settings::Config:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where state_machine::settings::Flags:Send+Sync+clap::Parser+protocol::settings::DaemonSettings+serde::Serialize+std::fmt::Debug{}}
{fn f()where state_machine::settings::MachineKind:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where state_machine::settings::ProcessConfig:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where state_machine::settings::ProcessFlags:Send+Sync+clap::Parser+protocol::settings::DaemonSettings+serde::Serialize+std::fmt::Debug{}}
{fn f()where state_machine::state::Context:Default+Send+Sync+std::fmt::Debug{}}
{fn f()where state_machine::state::GiveUp:Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where state_machine::worker::SyncPolicy:Clone+Copy+Send+Sync+std::fmt::Debug{}}
{fn f(){if let protocol::kv::table::Verb{cli:it,..}=v::<&protocol::kv::table::Verb>(){let _:&&'static [&'static str]=it;}}}
{fn f(){if let protocol::kv::table::Verb{help:it,..}=v::<&protocol::kv::table::Verb>(){let _:&&'static str=it;}}}
{fn f(){if let protocol::kv::table::Verb{is_query:it,..}=v::<&protocol::kv::table::Verb>(){let _:&bool=it;}}}
{fn f(){if let protocol::kv::table::Verb{json:it,..}=v::<&protocol::kv::table::Verb>(){let _:&Option<&'static str>=it;}}}
{fn f(){if let protocol::kv::table::Verb{level:it,..}=v::<&protocol::kv::table::Verb>(){let _:&u16=it;}}}
{fn f(){if let protocol::kv::table::Verb{line:it,..}=v::<&protocol::kv::table::Verb>(){let _:&Option<&'static str>=it;}}}
{fn f(){if let protocol::kv::table::Verb{number:it,..}=v::<&protocol::kv::table::Verb>(){let _:&u8=it;}}}
{fn f(){if let protocol::kv::table::Verb{reply:it,..}=v::<&protocol::kv::table::Verb>(){let _:&protocol::kv::table::Reply=it;}}}
{fn f(){if let protocol::kv::table::Verb{usage:it,..}=v::<&protocol::kv::table::Verb>(){let _:&&'static str=it;}}}
{fn f(){if let protocol::machine::agenda::Event{back_ms:it,..}=v::<&protocol::machine::agenda::Event>(){let _:&Option<u64>=it;}}}
{fn f(){if let protocol::machine::agenda::Event{effect:it,..}=v::<&protocol::machine::agenda::Event>(){let _:&Option<String>=it;}}}
{fn f(){if let protocol::machine::agenda::Event{error:it,..}=v::<&protocol::machine::agenda::Event>(){let _:&Option<String>=it;}}}
{fn f(){if let protocol::machine::agenda::Event{result:it,..}=v::<&protocol::machine::agenda::Event>(){let _:&Option<String>=it;}}}
{fn f(){if let raft::counters::Metrics{acknowledged_index:it,..}=v::<&raft::counters::Metrics>(){let _:&std::sync::atomic::AtomicU64=it;}}}
{fn f(){if let raft::counters::Metrics{backlog_bytes:it,..}=v::<&raft::counters::Metrics>(){let _:&std::sync::Arc<std::sync::atomic::AtomicUsize>=it;}}}
{fn f(){if let raft::counters::Metrics{dropped_messages:it,..}=v::<&raft::counters::Metrics>(){let _:&_=it;}}}
{fn f(){if let raft::counters::Metrics{elections:it,..}=v::<&raft::counters::Metrics>(){let _:&_=it;}}}
{fn f(){if let raft::counters::Metrics{http_connections:it,..}=v::<&raft::counters::Metrics>(){let _:&raft::counters::Tickets=it;}}}
{fn f(){if let raft::counters::Metrics{http_turned_away:it,..}=v::<&raft::counters::Metrics>(){let _:&_=it;}}}
{fn f(){if let raft::counters::Metrics{leader_changes:it,..}=v::<&raft::counters::Metrics>(){let _:&_=it;}}}
{fn f(){if let raft::counters::Metrics{leader_term:it,..}=v::<&raft::counters::Metrics>(){let _:&std::sync::atomic::AtomicU64=it;}}}
{fn f(){if let raft::counters::Metrics{log_bytes:it,..}=v::<&raft::counters::Metrics>(){let _:&std::sync::atomic::AtomicU64=it;}}}
{fn f(){if let raft::counters::Metrics{log_grown_bytes:it,..}=v::<&raft::counters::Metrics>(){let _:&std::sync::atomic::AtomicU64=it;}}}
{fn f(){if let raft::counters::Metrics{peers_connected:it,..}=v::<&raft::counters::Metrics>(){let _:&raft::counters::Tickets=it;}}}
{fn f(){if let raft::counters::Metrics{queries:it,..}=v::<&raft::counters::Metrics>(){let _:&raft::counters::Queries=it;}}}
{fn f(){if let raft::counters::Metrics{query_seconds:it,..}=v::<&raft::counters::Metrics>(){let _:&_=it;}}}
{fn f(){if let raft::counters::Metrics{requests_waiting:it,..}=v::<&raft::counters::Metrics>(){let _:&raft::counters::Tickets=it;}}}
{fn f(){if let raft::counters::Metrics{snapshot_bytes_received:it,..}=v::<&raft::counters::Metrics>(){let _:&_=it;}}}
{fn f(){if let raft::counters::Metrics{snapshot_bytes_sent:it,..}=v::<&raft::counters::Metrics>(){let _:&_=it;}}}
{fn f(){if let raft::counters::Metrics{snapshot_failure:it,..}=v::<&raft::counters::Metrics>(){let _:&tokio::sync::watch::Sender<Option<String>>=it;}}}
{fn f(){if let raft::counters::Metrics{snapshot_running_s:it,..}=v::<&raft::counters::Metrics>(){let _:&std::sync::atomic::AtomicU64=it;}}}
{fn f(){if let raft::counters::Metrics{snapshots_failed:it,..}=v::<&raft::counters::Metrics>(){let _:&_=it;}}}
{fn f(){if let raft::counters::Metrics{snapshots_installed:it,..}=v::<&raft::counters::Metrics>(){let _:&_=it;}}}
{fn f(){if let raft::counters::Metrics{snapshots_taken:it,..}=v::<&raft::counters::Metrics>(){let _:&_=it;}}}
{fn f(){if let raft::counters::Metrics{submit_seconds:it,..}=v::<&raft::counters::Metrics>(){let _:&_=it;}}}
{fn f(){if let raft::counters::Metrics{submits:it,..}=v::<&raft::counters::Metrics>(){let _:&raft::counters::Submits=it;}}}
{fn f(){if let raft::counters::Metrics{sync_entries:it,..}=v::<&raft::counters::Metrics>(){let _:&_=it;}}}
{fn f(){if let raft::counters::Metrics{sync_seconds:it,..}=v::<&raft::counters::Metrics>(){let _:&_=it;}}}
{fn f(){if let raft::membership::node::Node{boot:it,..}=v::<&raft::membership::node::Node>(){let _:&u64=it;}}}
{fn f(){if let raft::membership::node::Node{http_address:it,..}=v::<&raft::membership::node::Node>(){let _:&String=it;}}}
{fn f(){if let raft::membership::node::Node{id:it,..}=v::<&raft::membership::node::Node>(){let _:&raft::consensus::NodeId=it;}}}
{fn f(){if let raft::membership::node::Node{name:it,..}=v::<&raft::membership::node::Node>(){let _:&String=it;}}}
{fn f(){if let raft::membership::node::Node{raft_address:it,..}=v::<&raft::membership::node::Node>(){let _:&String=it;}}}
{fn f(){if let raft::pipeline::digest_commits::DigestCommits{reads:it,..}=v::<&raft::pipeline::digest_commits::DigestCommits>(){let _:&raft::pipeline::digest_commits::Reads=it;}}}
{fn f(){if let raft::pipeline::machine_link::KnownMachine{name:it,..}=v::<&raft::pipeline::machine_link::KnownMachine>(){let _:&Option<String>=it;}}}
{fn f(){if let raft::pipeline::machine_link::KnownMachine{wants_snapshot:it,..}=v::<&raft::pipeline::machine_link::KnownMachine>(){let _:&bool=it;}}}
{fn f(){if let state_machine::bindings::Message{head:it,..}=v::<&state_machine::bindings::Message>(){let _:&Vec<u8>=it;}}}
{fn f(){if let state_machine::state::Context{index:it,..}=v::<&state_machine::state::Context>(){let _:&u64=it;}}}
{fn f(){if let state_machine::state::Context{session:it,..}=v::<&state_machine::state::Context>(){let _:&u64=it;}}}
{fn f(){if let state_machine::state::Context{time_ms:it,..}=v::<&state_machine::state::Context>(){let _:&u64=it;}}}
{fn f(){if let state_machine::state::Context{timer:it,..}=v::<&state_machine::state::Context>(){let _:&Option<String>=it;}}}
{fn f(){let _:&&[protocol::kv::table::Verb]=&protocol::kv::table::VERBS;}}
{fn f(){let _:&&str=&protocol::client::NO_ROOM;}}
{fn f(){let _:&&str=&protocol::client::introduction::MEMBER_NOT_USED;}}
{fn f(){let _:&&str=&protocol::client::recent::NO_LEADER;}}
{fn f(){let _:&&str=&protocol::keys::KEY_FILE;}}
{fn f(){let _:&&str=&protocol::machine::KV_TYPE;}}
{fn f(){let _:&&str=&protocol::machine::PROGRAM_TYPE;}}
{fn f(){let _:&&str=&protocol::machine::agenda::MARK;}}
{fn f(){let _:&&str=&protocol::machine::failure::BUSY;}}
{fn f(){let _:&&str=&protocol::machine::failure::ENDED;}}
{fn f(){let _:&&str=&protocol::machine::failure::NOT_A_PROGRAM;}}
{fn f(){let _:&&str=&protocol::machine::failure::PANICKED;}}
{fn f(){let _:&&str=&protocol::machine::failure::PANICKED_AT_COMMAND;}}
{fn f(){let _:&&str=&protocol::machine::failure::RAISED;}}
{fn f(){let _:&&str=&protocol::machine::failure::RESTARTS;}}
{fn f(){let _:&&str=&protocol::machine::failure::STARTING;}}
{fn f(){let _:&&str=&protocol::machine::failure::SWITCHING;}}
{fn f(){let _:&&str=&protocol::machine::queries::MARK;}}
{fn f(){let _:&&str=&protocol::machine::versions::LOADED_LINK;}}
{fn f(){let _:&&str=&protocol::member::PEERS_FILE;}}
{fn f(){let _:&&str=&protocol::settings::NODE_FILE_VARIABLE;}}
{fn f(){let _:&&str=&protocol::settings::SUPERVISOR_VARIABLE;}}
{fn f(){let _:&&str=&protocol::settings::log::DEFAULT_FILTER;}}
{fn f(){let _:&&str=&protocol::shortage::ADVICE;}}
{fn f(){let _:&&str=&raft::network::gossip_link::ROLE;}}
{fn f(){let _:&&str=&raft::process::AUTHOR;}}
{fn f(){let _:&&str=&raft_client::DEFAULT_ENDPOINT;}}
{fn f(){let _:&&str=&state_machine::EXECUTABLE_VARIABLE;}}
{fn f(){let _:&&str=&state_machine::KEEPER_VARIABLE;}}
{fn f(){let _:&&str=&state_machine::LOAD_VARIABLE;}}
{fn f(){let _:&&str=&state_machine::bindings::error::SOCKET_VARIABLE;}}
{fn f(){let _:&'static protocol::kv::table::Verb=<protocol::kv::table::Command>::verb(v::<&protocol::kv::table::Command>());}}
{fn f(){let _:&'static str=<protocol::client::EntryKind>::name(v::<protocol::client::EntryKind>());}}
{fn f(){let _:&'static str=<protocol::etcd::Refusal>::text(v::<protocol::etcd::Refusal>());}}
{fn f(){let _:&'static str=<protocol::settings::Program>::name(v::<protocol::settings::Program>());}}
{fn f(){let _:&'static str=<raft::pipeline::digest_entries::Condition>::role(v::<&raft::pipeline::digest_entries::Condition>(),v::<&raft::consensus::Status>());}}
{fn f(){let _:&'static str=<raft_client::bench::Kind>::name(v::<raft_client::bench::Kind>());}}
{fn f(){let _:&'static str=raft::pipeline::digest_entries::role_name(v::<&raft::consensus::Status>());}}
{fn f(){let _:&[String]=<protocol::token::Token>::addresses(v::<&protocol::token::Token>());}}
{fn f(){let _:&[protocol::settings::Program;3]=&<protocol::settings::Program>::ALL;}}
{fn f(){let _:&[u8]=<protocol::etcd::messages::Event>::key(v::<&protocol::etcd::messages::Event>());}}
{fn f(){let _:&[u8]=<protocol::kv::table::Command>::value(v::<&protocol::kv::table::Command>());}}
{fn f(){let _:&bytes::Bytes=<protocol::kv::table::Command>::key(v::<&protocol::kv::table::Command>());}}
{fn f(){let _:&bytes::Bytes=<protocol::machine::entries::EntryBlob>::as_bytes(v::<&protocol::machine::entries::EntryBlob>());}}
{fn f(){let _:&i64=&protocol::etcd::MAX_TTL_S;}}
{fn f(){let _:&member::swim::Incarnation=&<member::swim::Incarnation>::MAX;}}
{fn f(){let _:&member::swim::Profile=<member::swim::Swim>::profile(v::<&member::swim::Swim>());}}
{fn f(){let _:&protocol::keys::ClusterKey=<protocol::keys::ClusterKeys>::first(v::<&protocol::keys::ClusterKeys>());}}
{fn f(){let _:&protocol::level::Level=&protocol::etcd::LEVEL;}}
{fn f(){let _:&protocol::level::Level=&protocol::level::FIRST_OF_STORE;}}
{fn f(){let _:&protocol::level::Level=&protocol::level::KNOWN;}}
{fn f(){let _:&protocol::level::Level=&protocol::machine::agenda::LEVEL;}}
{fn f(){let _:&protocol::settings::Source=<protocol::settings::Sources>::of(v::<&protocol::settings::Sources>(),v::<&str>());}}
{fn f(){let _:&protocol::wire::PublicKey=<protocol::token::Token>::cluster(v::<&protocol::token::Token>());}}
{fn f(){let _:&raft::consensus::Raft=<raft::pipeline::digest_entries::DigestEntries>::raft(v::<&raft::pipeline::digest_entries::DigestEntries>());}}
{fn f(){let _:&raft::pipeline::digest_commits::DigestCommits=<raft::pipeline::digest_entries::DigestEntries>::commits(v::<&raft::pipeline::digest_entries::DigestEntries>());}}
{fn f(){let _:&raft::snapshots::local::LocalSnapshots=<raft::snapshots::transfer::Receiver>::local_snapshots(v::<&raft::snapshots::transfer::Receiver>());}}
{fn f(){let _:&raft::snapshots::storage::Store=<raft::snapshots::local::LocalSnapshots>::store(v::<&raft::snapshots::local::LocalSnapshots>());}}
{fn f(){let _:&raft::wal::Wal=<raft::wal::Worker>::wal(v::<&raft::wal::Worker>());}}
{fn f(){let _:&raft_client::Client=<replica::Replica>::client(v::<&replica::Replica>());}}
{fn f(){let _:&std::path::Path=<protocol::keys::KeyFile>::path(v::<&protocol::keys::KeyFile>());}}
{fn f(){let _:&std::path::Path=<protocol::settings::File>::path(v::<&protocol::settings::File>());}}
{fn f(){let _:&std::path::Path=<raft::membership::identity::DataDir>::path(v::<&raft::membership::identity::DataDir>());}}
{fn f(){let _:&std::path::Path=<raft::membership::peer_list::PeerList>::path(v::<&raft::membership::peer_list::PeerList>());}}
{fn f(){let _:&std::sync::Arc<[String]>=<raft::membership::peer_list::PeerList>::peers(v::<&raft::membership::peer_list::PeerList>());}}
{fn f(){let _:&std::sync::Arc<str>=<raft::session::Sessions>::machine(v::<&raft::session::Sessions>());}}
{fn f(){let _:&std::time::Duration=&protocol::wire::HELLO_TIMEOUT;}}
{fn f(){let _:&std::time::Duration=&protocol::wire::MAX_DEADLINE;}}
{fn f(){let _:&std::time::Duration=&raft::membership::autopilot::LEAVE_SETTLE;}}
{fn f(){let _:&std::time::Duration=&raft::network::inbound::GRACE;}}
{fn f(){let _:&std::time::Duration=&raft::network::leaving::LEAVE_REQUEST_INTERVAL;}}
{fn f(){let _:&std::time::Duration=&raft::pipeline::digest_commits::MACHINE_TIMEOUT;}}
{fn f(){let _:&std::time::Duration=&raft::process::STOP_TIMEOUT;}}
{fn f(){let _:&std::time::Duration=&raft_client::DEFAULT_CONNECT_TIMEOUT;}}
{fn f(){let _:&std::time::Duration=&raft_client::DEFAULT_HEDGING_DELAY;}}
{fn f(){let _:&std::time::Duration=&raft_client::DEFAULT_LEAVE_TIMEOUT;}}
{fn f(){let _:&std::time::Duration=&raft_client::DEFAULT_SNAPSHOT_TIMEOUT;}}
{fn f(){let _:&std::time::Duration=&raft_client::DEFAULT_TIMEOUT;}}
{fn f(){let _:&std::time::Duration=&state_machine::host::PREDECESSOR_WAIT;}}
{fn f(){let _:&std::time::Duration=&state_machine::host::SNAPSHOT_IDLE;}}
{fn f(){let _:&str=<raft::membership::peer_list::PeerList>::http_address(v::<&raft::membership::peer_list::PeerList>());}}
{fn f(){let _:&str=<raft::membership::peer_list::PeerList>::raft_address(v::<&raft::membership::peer_list::PeerList>());}}
{fn f(){let _:&u16=&protocol::machine::CONTRACT_VERSION;}}
{fn f(){let _:&u16=&protocol::machine::snapshot::SNAPSHOT_VERSION;}}
{fn f(){let _:&u32=&member::swim::settings::MAX_SYNC_ANSWERS_PER_SECOND;}}
{fn f(){let _:&u32=&protocol::kv::list::DEFAULT_LIST_PAIRS;}}
{fn f(){let _:&u32=&protocol::kv::list::MAX_LIST_PAIRS;}}
{fn f(){let _:&u32=&raft::membership::autopilot::DEAD_AFTER_MS;}}
{fn f(){let _:&u32=&raft::membership::autopilot::MISSED_LEAVE_REQUESTS;}}
{fn f(){let _:&u32=&raft::membership::autopilot::PROMOTE_AFTER_MS;}}
{fn f(){let _:&u32=&raft::network::connection_limits::WRITE_TIMEOUT_MS;}}
{fn f(){let _:&u64=&member::swim::settings::FORGET_AFTER_MS;}}
{fn f(){let _:&u64=&member::swim::settings::GOSSIP_INTERVAL_MS;}}
{fn f(){let _:&u64=&member::swim::settings::ISOLATED_INTERVAL_MS;}}
{fn f(){let _:&u64=&member::swim::settings::PAUSE_THRESHOLD_MS;}}
{fn f(){let _:&u64=&member::swim::settings::SYNC_INTERVAL_MS;}}
{fn f(){let _:&u64=&protocol::client::SESSION_WINDOW;}}
{fn f(){let _:&u64=&protocol::kv::command::MAX_TTL_MS;}}
{fn f(){let _:&u64=&protocol::member::WATCH_HOLD_MS;}}
{fn f(){let _:&u64=&raft::session::DEFAULT_TTL_MS;}}
{fn f(){let _:&u64=&raft::session::MAX_TTL_MS;}}
{fn f(){let _:&u64=&raft::snapshots::storage::MAX_SESSION_TABLE_BYTES;}}
{fn f(){let _:&u64=&raft::snapshots::storage::SPARE_BYTES;}}
{fn f(){let _:&u64=&raft::wal::SEGMENT_MIB;}}
{fn f(){let _:&u8=&member::codec::VERSION;}}
{fn f(){let _:&u8=&protocol::client::batch::RECENT_VERSION;}}
{fn f(){let _:&u8=&protocol::client::batch::VERSION;}}
{fn f(){let _:&u8=&protocol::kv::command::HOLDS;}}
{fn f(){let _:&u8=&protocol::shortage::EXIT_CODE;}}
{fn f(){let _:&u8=&raft::membership::start_over::EXIT_CODE;}}
{fn f(){let _:&usize=&<raft::consensus::Entry>::OVERHEAD_BYTES;}}
{fn f(){let _:&usize=&member::codec::MAX_DATAGRAM_BYTES;}}
{fn f(){let _:&usize=&member::codec::PLAIN_OVERHEAD_BYTES;}}
{fn f(){let _:&usize=&member::codec::SEALED_OVERHEAD_BYTES;}}
{fn f(){let _:&usize=&member::key::NONCE_BYTES;}}
{fn f(){let _:&usize=&member::key::TAG_BYTES;}}
{fn f(){let _:&usize=&member::swim::member::MAX_NAME_BYTES;}}
{fn f(){let _:&usize=&member::swim::settings::DEAD_RETRIES;}}
{fn f(){let _:&usize=&member::swim::settings::GOSSIP_FANOUT;}}
{fn f(){let _:&usize=&member::swim::settings::INDIRECT_PROBES;}}
{fn f(){let _:&usize=&member::swim::settings::MAX_MEMBERS;}}
{fn f(){let _:&usize=&member::swim::settings::MAX_RELAYS;}}
{fn f(){let _:&usize=&member::swim::settings::MAX_SYNC_DATAGRAMS;}}
{fn f(){let _:&usize=&protocol::client::MAX_COMMAND_BYTES;}}
{fn f(){let _:&usize=&protocol::client::batch::MAX_BATCH_ITEMS;}}
{fn f(){let _:&usize=&protocol::client::effects::MAX_SHOWN_EFFECTS;}}
{fn f(){let _:&usize=&protocol::client::introduction::MAX_PEERS;}}
{fn f(){let _:&usize=&protocol::client::overview::MAX_ROWS;}}
{fn f(){let _:&usize=&protocol::client::overview::SECONDS;}}
{fn f(){let _:&usize=&protocol::keys::MAX_KEYS;}}
{fn f(){let _:&usize=&protocol::kv::command::MAX_APPENDED_BYTES;}}
{fn f(){let _:&usize=&protocol::kv::command::MAX_KEY_BYTES;}}
{fn f(){let _:&usize=&protocol::kv::command::MAX_OPERATIONS;}}
{fn f(){let _:&usize=&protocol::kv::command::MAX_VALUE_BYTES;}}
{fn f(){let _:&usize=&protocol::kv::list::MAX_LIST_BYTES;}}
{fn f(){let _:&usize=&protocol::machine::MAX_APPLIES_IN_FLIGHT;}}
{fn f(){let _:&usize=&protocol::machine::MAX_CHUNK_BYTES;}}
{fn f(){let _:&usize=&protocol::machine::MAX_PROGRAM_BATCH_COMMANDS;}}
{fn f(){let _:&usize=&protocol::machine::MAX_RESULT_BYTES;}}
{fn f(){let _:&usize=&protocol::machine::agenda::MAX_EFFECT_BYTES;}}
{fn f(){let _:&usize=&protocol::machine::agenda::MAX_LISTED_EFFECTS;}}
{fn f(){let _:&usize=&protocol::machine::agenda::MAX_RUNNING_EFFECTS;}}
{fn f(){let _:&usize=&protocol::machine::agenda::MAX_WAITING_EFFECTS;}}
{fn f(){let _:&usize=&protocol::machine::entries::ENTRY_HEADER_BYTES;}}
{fn f(){let _:&usize=&protocol::machine::entries::MAX_BATCH_BYTES;}}
{fn f(){let _:&usize=&protocol::member::MAX_ADDRESS_BYTES;}}
{fn f(){let _:&usize=&protocol::member::MAX_LABEL_BYTES;}}
{fn f(){let _:&usize=&protocol::member::MAX_SEEDS;}}
{fn f(){let _:&usize=&protocol::settings::log::MAX_FILTER_BYTES;}}
{fn f(){let _:&usize=&protocol::token::MAX_TOKEN_BYTES;}}
{fn f(){let _:&usize=&protocol::wire::MAX_FRAME_BYTES;}}
{fn f(){let _:&usize=&protocol::wire::MAX_REQUESTS_PER_CONNECTION;}}
{fn f(){let _:&usize=&raft::command::HEADER_BYTES;}}
{fn f(){let _:&usize=&raft::command::MAX_PAYLOAD_BYTES;}}
{fn f(){let _:&usize=&raft::consensus::MAX_APPEND_BYTES;}}
{fn f(){let _:&usize=&raft::consensus::MAX_UNCOMMITTED_BYTES;}}
{fn f(){let _:&usize=&raft::consensus::WINDOW_BYTES;}}
{fn f(){let _:&usize=&raft::consensus::WINDOW_MESSAGES;}}
{fn f(){let _:&usize=&raft::network::forward::BATCH_ITEMS;}}
{fn f(){let _:&usize=&raft::network::server::MAX_SESSION_OPENINGS;}}
{fn f(){let _:&usize=&raft::pipeline::digest_commits::MAX_QUEUED_BYTES;}}
{fn f(){let _:&usize=&raft::pipeline::digest_entries::MAX_WAITING_CALLERS;}}
{fn f(){let _:&usize=&raft::process::tasks::QUEUE_EVENTS;}}
{fn f(){let _:&usize=&raft::session::MAX_REMEMBERED_COMMANDS;}}
{fn f(){let _:&usize=&raft::session::MAX_RESULT_BYTES;}}
{fn f(){let _:&usize=&raft::session::MAX_SESSIONS;}}
{fn f(){let _:&usize=&raft::snapshots::capture::MAX_SNAPSHOT_REQUESTS;}}
{fn f(){let _:&usize=&raft::snapshots::storage::PIECE_BYTES;}}
{fn f(){let _:&usize=&raft::wal::FRAME_BYTES;}}
{fn f(){let _:&usize=&raft::wal::MAX_RECORD_BYTES;}}
{fn f(){let _:&usize=&state_machine::daemon::MAX_CONNECTIONS;}}
{fn f(){let _:&usize=&state_machine::host::MAX_ANSWER_BYTES;}}
{fn f(){let _:&usize=&state_machine::host::MAX_WAITING_BATCHES;}}
{fn f(){let _:&usize=&state_machine::worker::MAX_QUEUED_BYTES;}}
{fn f(){let _:&usize=&state_machine::worker::MAX_QUEUED_CALLS;}}
{fn f(){let _:(&str,u16,)=<raft::membership::peer_list::PeerList>::http(v::<&raft::membership::peer_list::PeerList>());}}
{fn f(){let _:(&str,u16,)=<raft::membership::peer_list::PeerList>::raft(v::<&raft::membership::peer_list::PeerList>());}}
{fn f(){let _:()=<member::seeds::Resolver>::resolve_all(v::<&mut member::seeds::Resolver>());}}
{fn f(){let _:()=<member::swim::Swim>::cancel_leave(v::<&mut member::swim::Swim>());}}
{fn f(){let _:()=<member::swim::Swim>::note_seeds_tried(v::<&mut member::swim::Swim>());}}
{fn f(){let _:()=<member::swim::Swim>::set_address(v::<&mut member::swim::Swim>(),v::<std::net::SocketAddr>());}}
{fn f(){let _:()=<member::swim::Swim>::set_keys(v::<&mut member::swim::Swim>(),v::<member::key::KeyRing>());}}
{fn f(){let _:()=<member::swim::Swim>::set_tags(v::<&mut member::swim::Swim>(),v::<protocol::member::Tags>());}}
{fn f(){let _:()=<protocol::client::backups::Backups>::merge(v::<&mut protocol::client::backups::Backups>(),v::<protocol::client::backups::Backups>());}}
{fn f(){let _:()=<protocol::client::backups::Backups>::note(v::<&mut protocol::client::backups::Backups>(),v::<protocol::client::backups::BackupNote>(),v::<u64>());}}
{fn f(){let _:()=<protocol::client::overview::Second>::add(v::<&mut protocol::client::overview::Second>(),v::<protocol::client::overview::Second>());}}
{fn f(){let _:()=<protocol::etcd::Place>::entered(v::<&mut protocol::etcd::Place>(),v::<&protocol::etcd::messages::TxnResponse>());}}
{fn f(){let _:()=<protocol::etcd::messages::AlarmRequest>::set_action(v::<&mut protocol::etcd::messages::AlarmRequest>(),v::<protocol::etcd::messages::AlarmAction>());}}
{fn f(){let _:()=<protocol::etcd::messages::Compare>::set_result(v::<&mut protocol::etcd::messages::Compare>(),v::<protocol::etcd::messages::CompareResult>());}}
{fn f(){let _:()=<protocol::etcd::messages::Compare>::set_target(v::<&mut protocol::etcd::messages::Compare>(),v::<protocol::etcd::messages::CompareTarget>());}}
{fn f(){let _:()=<protocol::etcd::messages::Event>::set_kind(v::<&mut protocol::etcd::messages::Event>(),v::<protocol::etcd::messages::EventType>());}}
{fn f(){let _:()=<protocol::etcd::messages::RangeRequest>::arrange(v::<&protocol::etcd::messages::RangeRequest>(),v::<&mut protocol::etcd::messages::RangeResponse>());}}
{fn f(){let _:()=<protocol::etcd::messages::RangeRequest>::set_sort_order(v::<&mut protocol::etcd::messages::RangeRequest>(),v::<protocol::etcd::messages::SortOrder>());}}
{fn f(){let _:()=<protocol::etcd::messages::RangeRequest>::set_sort_target(v::<&mut protocol::etcd::messages::RangeRequest>(),v::<protocol::etcd::messages::SortTarget>());}}
{fn f(){let _:()=<protocol::etcd::messages::WatchCreateRequest>::push_filters(v::<&mut protocol::etcd::messages::WatchCreateRequest>(),v::<protocol::etcd::messages::Filter>());}}
{fn f(){let _:()=<protocol::machine::entries::EntryBlobBuilder>::push(v::<&mut protocol::machine::entries::EntryBlobBuilder>(),v::<&protocol::machine::entries::EntryHeader>(),v::<&[u8]>());}}
{fn f(){let _:()=<protocol::settings::Sources>::set(v::<&mut protocol::settings::Sources>(),v::<&str>(),v::<protocol::settings::Source>());}}
{fn f(){let _:()=<raft::backoff::Backoff>::reset(v::<&mut raft::backoff::Backoff>());}}
{fn f(){let _:()=<raft::counters::Metrics>::note_handed(v::<&raft::counters::Metrics>(),v::<raft::consensus::BatchNo>());}}
{fn f(){let _:()=<raft::counters::Metrics>::note_query(v::<&raft::counters::Metrics>(),v::<std::time::Duration>(),v::<&Result<protocol::client::Answer,protocol::client::QueryError>>());}}
{fn f(){let _:()=<raft::counters::Metrics>::note_submit(v::<&raft::counters::Metrics>(),v::<std::time::Duration>(),v::<&Result<protocol::client::Submitted,protocol::client::SubmitError>>());}}
{fn f(){let _:()=<raft::counters::Metrics>::note_sync(v::<&raft::counters::Metrics>(),v::<raft::consensus::BatchNo>(),v::<raft::wal::SyncCost>());}}
{fn f(){let _:()=<raft::membership::autopilot::Autopilot>::gossip_members(v::<&mut raft::membership::autopilot::Autopilot>(),v::<&[raft::membership::autopilot::GossipMember]>());}}
{fn f(){let _:()=<raft::membership::autopilot::Autopilot>::note_refused(v::<&mut raft::membership::autopilot::Autopilot>(),v::<raft::consensus::NodeId>(),v::<bool>());}}
{fn f(){let _:()=<raft::membership::node::Node>::note_discovered_cluster(v::<&raft::membership::node::Node>(),v::<u128>());}}
{fn f(){let _:()=<raft::membership::node::Node>::set_keys(v::<&raft::membership::node::Node>(),v::<&protocol::keys::ClusterKeys>());}}
{fn f(){let _:()=<raft::network::forward::ForwardItem>::answer(v::<raft::network::forward::ForwardItem>(),v::<raft::network::forward::Forwarded>());}}
{fn f(){let _:()=<raft::network::peers::Peers>::close_removed(v::<&mut raft::network::peers::Peers>());}}
{fn f(){let _:()=<raft::network::peers::Peers>::follow_gossip(v::<&mut raft::network::peers::Peers>(),v::<std::collections::BTreeMap<raft::consensus::NodeId,String>>());}}
{fn f(){let _:()=<raft::network::peers::Peers>::follow_membership(v::<&mut raft::network::peers::Peers>(),v::<raft::consensus::Membership>());}}
{fn f(){let _:()=<raft::network::peers::Peers>::send(v::<&raft::network::peers::Peers>(),v::<raft::consensus::Envelope>());}}
{fn f(){let _:()=<raft::pipeline::digest_commits::DigestCommits>::begin_feeding(v::<&mut raft::pipeline::digest_commits::DigestCommits>(),v::<raft::consensus::LogId>());}}
{fn f(){let _:()=<raft::pipeline::digest_commits::DigestCommits>::compacted(v::<&mut raft::pipeline::digest_commits::DigestCommits>(),v::<raft::consensus::Index>());}}
{fn f(){let _:()=<raft::pipeline::digest_commits::DigestCommits>::handle(v::<&mut raft::pipeline::digest_commits::DigestCommits>(),v::<&mut Vec<raft::pipeline::digest_commits::CommitsEvent>>());}}
{fn f(){let _:()=<raft::pipeline::digest_commits::DigestCommits>::inherit(v::<&mut raft::pipeline::digest_commits::DigestCommits>(),v::<&[raft::consensus::Entry]>(),v::<raft::consensus::Index>());}}
{fn f(){let _:()=<raft::pipeline::digest_commits::DigestCommits>::install(v::<&mut raft::pipeline::digest_commits::DigestCommits>(),v::<raft::consensus::Index>(),v::<raft::session::SessionTable>(),v::<Vec<raft::pipeline::pending::Waiting>>());}}
{fn f(){let _:()=<raft::pipeline::digest_commits::DigestCommits>::note_snapshot(v::<&mut raft::pipeline::digest_commits::DigestCommits>(),v::<raft::consensus::Index>());}}
{fn f(){let _:()=<raft::pipeline::digest_commits::DigestCommits>::refuse(v::<&mut raft::pipeline::digest_commits::DigestCommits>(),v::<&str>());}}
{fn f(){let _:()=<raft::pipeline::digest_commits::DigestCommits>::restore(v::<&mut raft::pipeline::digest_commits::DigestCommits>(),v::<raft::consensus::SnapshotMeta>());}}
{fn f(){let _:()=<raft::pipeline::digest_commits::DigestCommits>::set_other_leader(v::<&mut raft::pipeline::digest_commits::DigestCommits>(),v::<Option<raft::consensus::NodeId>>());}}
{fn f(){let _:()=<raft::pipeline::digest_commits::DigestCommits>::take(v::<&mut raft::pipeline::digest_commits::DigestCommits>(),v::<&raft::consensus::Entry>(),v::<Option<raft::pipeline::pending::Waiting>>());}}
{fn f(){let _:()=<raft::pipeline::digest_commits::DigestCommits>::tick(v::<&mut raft::pipeline::digest_commits::DigestCommits>(),v::<u64>());}}
{fn f(){let _:()=<raft::pipeline::digest_commits::Read>::end(v::<raft::pipeline::digest_commits::Read>(),v::<raft::pipeline::QueryOutcome>());}}
{fn f(){let _:()=<raft::pipeline::digest_commits::Reads>::add(v::<&mut raft::pipeline::digest_commits::Reads>(),v::<raft::consensus::ReadId>(),v::<raft::pipeline::digest_commits::Read>(),v::<Option<raft::consensus::Index>>());}}
{fn f(){let _:()=<raft::pipeline::digest_commits::Reads>::confirm(v::<&mut raft::pipeline::digest_commits::Reads>(),v::<raft::consensus::ReadId>(),v::<raft::consensus::Index>());}}
{fn f(){let _:()=<raft::pipeline::digest_commits::Reads>::refuse(v::<&mut raft::pipeline::digest_commits::Reads>(),v::<raft::consensus::ReadId>(),v::<raft::pipeline::StageError<protocol::client::QueryError>>());}}
{fn f(){let _:()=<raft::pipeline::digest_entries::DigestEntries>::note_machine(v::<&mut raft::pipeline::digest_entries::DigestEntries>(),v::<raft::consensus::MachineState>(),v::<&mut raft::pipeline::digest_entries::EntriesActions>());}}
{fn f(){let _:()=<raft::pipeline::pending::Pending>::insert(v::<&mut raft::pipeline::pending::Pending>(),v::<raft::consensus::LogId>(),v::<raft::pipeline::pending::Waiting>());}}
{fn f(){let _:()=<raft::pipeline::pending::Waiting>::answer(v::<raft::pipeline::pending::Waiting>(),v::<raft::pipeline::SubmitOutcome>());}}
{fn f(){let _:()=<raft::session::Sessions>::advance(v::<&mut raft::session::Sessions>(),v::<raft::consensus::Index>());}}
{fn f(){let _:()=<raft::session::Sessions>::compacted(v::<&mut raft::session::Sessions>(),v::<raft::consensus::Index>());}}
{fn f(){let _:()=<raft::session::Sessions>::install(v::<&mut raft::session::Sessions>(),v::<raft::session::SessionTable>());}}
{fn f(){let _:()=<raft::session::Sessions>::keep_result(v::<&mut raft::session::Sessions>(),v::<protocol::client::CommandId>(),v::<raft::consensus::Index>(),v::<&protocol::client::Outcome>());}}
{fn f(){let _:()=<raft::snapshots::storage::IncomingSnapshot>::discard(v::<raft::snapshots::storage::IncomingSnapshot>());}}
{fn f(){let _:()=<raft::snapshots::storage::Store>::discard_part(v::<&raft::snapshots::storage::Store>());}}
{fn f(){let _:()=<raft::snapshots::transfer::Senders>::begin(v::<&mut raft::snapshots::transfer::Senders>(),v::<raft::consensus::NodeId>(),v::<raft::consensus::Term>(),v::<raft::consensus::Token>(),v::<raft::consensus::LogId>());}}
{fn f(){let _:()=<raft::snapshots::transfer::Senders>::stop(v::<&mut raft::snapshots::transfer::Senders>());}}
{fn f(){let _:()=<raft::wal::Writer>::close(v::<raft::wal::Writer>());}}
{fn f(){let _:()=<raft::wal::Writer>::compact(v::<&raft::wal::Writer>(),v::<raft::consensus::SnapshotMeta>());}}
{fn f(){let _:()=<raft::wal::Writer>::compaction_index(v::<&raft::wal::Writer>(),v::<raft::consensus::Index>(),v::<u64>());}}
{fn f(){let _:()=<raft::wal::Writer>::fetch(v::<&raft::wal::Writer>(),v::<u64>(),v::<raft::consensus::Index>(),v::<raft::consensus::Index>(),v::<usize>());}}
{fn f(){let _:()=<raft::wal::Writer>::submit(v::<&raft::wal::Writer>(),v::<raft::consensus::Persist>());}}
{fn f(){let _:()=<raft::wal::Writer>::weigh(v::<&raft::wal::Writer>(),v::<raft::consensus::Index>());}}
{fn f(){let _:()=<state_machine::host::PinnedSnapshot>::release(v::<&state_machine::host::PinnedSnapshot>());}}
{fn f(){let _:()=<state_machine::state::Context>::cancel(v::<&mut state_machine::state::Context>(),v::<&str>());}}
{fn f(){let _:()=protocol::settings::log::install(v::<&protocol::settings::Common>());}}
{fn f(){let _:()=raft::network::connection_limits::close_if_unread(v::<&protocol::wire::Io>(),v::<u32>());}}
{fn f(){let _:()=state_machine::worker::deliver(v::<state_machine::host::ApplyAnswers<state_machine::worker::Ticket>>());}}
{fn f(){let _:(protocol::machine::versions::Version,Option<raft::consensus::Index>,)=<raft::command::Command>::switch(v::<&raft::command::Command>());}}
{fn f(){let _:(raft::consensus::Index,usize,)=<raft::pipeline::digest_commits::DigestCommits>::wanted(v::<&raft::pipeline::digest_commits::DigestCommits>());}}
{fn f(){let _:(raft::consensus::Raft,raft::consensus::Output,)=<raft::consensus::Raft>::step(v::<raft::consensus::Raft>(),v::<raft::consensus::Input>());}}
{fn f(){let _:(u8,u8,)=<protocol::wire::Service>::versions(v::<protocol::wire::Service>());}}
{fn f(){let _:Box<(dyn std::ops::FnMut(raft::wal::WalEvent)+Send)>=raft::process::tasks::log_events(v(),v::<tokio::sync::watch::Sender<raft::process::tasks::Synced>>(),v(),v::<std::sync::Arc<raft::counters::Metrics>>());}}
{fn f(){let _:Option<&protocol::client::Outcome>=<raft::session::Sessions>::result(v::<&raft::session::Sessions>(),v::<protocol::client::CommandId>(),v::<raft::consensus::Index>());}}
{fn f(){let _:Option<&protocol::etcd::messages::KeyValue>=<protocol::etcd::Place>::found(v::<&protocol::etcd::messages::TxnResponse>());}}
{fn f(){let _:Option<&protocol::wire::Endpoint>=<raft::settings::Config>::member(v::<&raft::settings::Config>());}}
{fn f(){let _:Option<&protocol::wire::net::TcpStream>=<protocol::wire::Io>::tcp(v::<&protocol::wire::Io>());}}
{fn f(){let _:Option<&raft::consensus::SnapshotMeta>=<raft::consensus::Raft>::snapshot(v::<&raft::consensus::Raft>());}}
{fn f(){let _:Option<&raft::membership::peer_list::PeerList>=<raft::settings::Config>::peers(v::<&raft::settings::Config>());}}
{fn f(){let _:Option<&std::ffi::OsStr>=protocol::settings::environment::irregular(v());}}
{fn f(){let _:Option<(String,protocol::machine::LogId,)>=protocol::machine::snapshot::label(v::<&[u8]>());}}
{fn f(){let _:Option<Result<(protocol::settings::Source,Vec<String>,),protocol::settings::SettingError>>=<protocol::settings::File>::texts(v::<&protocol::settings::File>(),v::<&str>());}}
{fn f(){let _:Option<String>=<protocol::client::backups::Backups>::warning(v::<&protocol::client::backups::Backups>(),v::<u64>());}}
{fn f(){let _:Option<String>=<raft::pipeline::digest_entries::Condition>::level_warning(v::<&raft::pipeline::digest_entries::Condition>());}}
{fn f(){let _:Option<String>=<raft::pipeline::digest_entries::Condition>::program_warning(v::<&raft::pipeline::digest_entries::Condition>());}}
{fn f(){let _:Option<String>=state_machine::bindings::executable::fault(v::<&std::path::Path>());}}
{fn f(){let _:Option<Vec<u8>>=<member::key::KeyRing>::open(v::<&member::key::KeyRing>(),v::<member::key::KeyId>(),v::<&[u8;24]>(),v::<&[u8]>(),v::<&[u8]>());}}
{fn f(){let _:Option<Vec<u8>>=<member::key::KeyRing>::seal(v::<&member::key::KeyRing>(),v::<&[u8;24]>(),v::<&[u8]>(),v::<&[u8]>());}}
{fn f(){let _:Option<bytes::Bytes>=<raft::command::Command>::event(v::<&raft::command::Command>());}}
{fn f(){let _:Option<bytes::Bytes>=<raft::network::backlog::Backlog>::hold(v::<&raft::network::backlog::Backlog>(),v::<bytes::Bytes>());}}
{fn f(){let _:Option<bytes::Bytes>=<raft::network::backlog::Backlog>::hold_in_total(v::<&std::sync::Arc<std::sync::atomic::AtomicUsize>>(),v::<bytes::Bytes>());}}
{fn f(){let _:Option<bytes::Bytes>=protocol::hex::from_hex(v::<&str>());}}
{fn f(){let _:Option<member::key::KeyId>=<member::key::KeyRing>::sealing_id(v::<&member::key::KeyRing>());}}
{fn f(){let _:Option<protocol::client::CommandId>=<protocol::client::CommandId>::new(v::<u64>(),v::<u64>());}}
{fn f(){let _:Option<protocol::client::Outcome>=<raft::network::backlog::Backlog>::hold_outcome(v::<&raft::network::backlog::Backlog>(),v::<protocol::client::Outcome>());}}
{fn f(){let _:Option<protocol::etcd::Operation<'_>>=<protocol::etcd::messages::RequestOp>::operation(v::<&protocol::etcd::messages::RequestOp>());}}
{fn f(){let _:Option<protocol::etcd::Refusal>=<protocol::etcd::Refusal>::of(v::<&[u8]>());}}
{fn f(){let _:Option<protocol::etcd::messages::AlarmAction>=<protocol::etcd::messages::AlarmAction>::from_i32(v::<i32>());}}
{fn f(){let _:Option<protocol::etcd::messages::CompareResult>=<protocol::etcd::messages::CompareResult>::from_i32(v::<i32>());}}
{fn f(){let _:Option<protocol::etcd::messages::CompareTarget>=<protocol::etcd::messages::CompareTarget>::from_i32(v::<i32>());}}
{fn f(){let _:Option<protocol::etcd::messages::EventType>=<protocol::etcd::messages::EventType>::from_i32(v::<i32>());}}
{fn f(){let _:Option<protocol::etcd::messages::Filter>=<protocol::etcd::messages::Filter>::from_i32(v::<i32>());}}
{fn f(){let _:Option<protocol::etcd::messages::ResponseHeader>=<protocol::etcd::messages::ResponseHeader>::at(v::<i64>());}}
{fn f(){let _:Option<protocol::etcd::messages::SortOrder>=<protocol::etcd::messages::SortOrder>::from_i32(v::<i32>());}}
{fn f(){let _:Option<protocol::etcd::messages::SortTarget>=<protocol::etcd::messages::SortTarget>::from_i32(v::<i32>());}}
{fn f(){let _:Option<protocol::machine::agenda::Call>=<protocol::machine::agenda::Call>::of(v::<&protocol::machine::Query>());}}
{fn f(){let _:Option<protocol::machine::agenda::Event>=<protocol::machine::entries::Entry>::event(v::<&protocol::machine::entries::Entry>());}}
{fn f(){let _:Option<protocol::machine::agenda::Position>=<protocol::machine::agenda::Position>::of(v::<&str>());}}
{fn f(){let _:Option<protocol::machine::agenda::Report>=<protocol::machine::agenda::Report>::of(v::<&protocol::machine::CommandResult>());}}
{fn f(){let _:Option<protocol::machine::queries::Answers>=<protocol::machine::queries::Answers>::of(v::<&protocol::machine::CommandResult>());}}
{fn f(){let _:Option<protocol::machine::queries::Queries>=<protocol::machine::queries::Queries>::of(v::<&protocol::machine::Query>());}}
{fn f(){let _:Option<protocol::machine::versions::Version>=<protocol::machine::versions::Version>::named_in(v::<&str>());}}
{fn f(){let _:Option<protocol::machine::versions::Version>=<protocol::machine::versions::Version>::parse(v::<&str>());}}
{fn f(){let _:Option<protocol::machine::versions::Version>=<raft::session::SessionTable>::version_at(v::<&raft::session::SessionTable>(),v::<raft::consensus::Index>());}}
{fn f(){let _:Option<protocol::machine::versions::Version>=<raft::session::Sessions>::version_at(v::<&raft::session::Sessions>(),v::<raft::consensus::Index>());}}
{fn f(){let _:Option<protocol::token::Role>=<protocol::token::Token>::check(v::<&protocol::token::Token>(),v::<&protocol::keys::ClusterKeys>());}}
{fn f(){let _:Option<raft::command::Command>=<raft::command::Command>::decode(v::<&bytes::Bytes>());}}
{fn f(){let _:Option<raft::command::Kind>=<raft::command::Kind>::of(v::<&[u8]>());}}
{fn f(){let _:Option<raft::consensus::Index>=<raft::consensus::Raft>::read_index(v::<&raft::consensus::Raft>());}}
{fn f(){let _:Option<raft::consensus::Index>=<raft::session::Sessions>::place(v::<&raft::session::Sessions>(),v::<protocol::client::CommandId>());}}
{fn f(){let _:Option<raft::consensus::LogId>=<raft::pipeline::digest_commits::DigestCommits>::attaching(v::<&raft::pipeline::digest_commits::DigestCommits>());}}
{fn f(){let _:Option<raft::consensus::MachineState>=<raft::pipeline::digest_commits::DigestCommits>::flush(v::<&mut raft::pipeline::digest_commits::DigestCommits>());}}
{fn f(){let _:Option<raft::consensus::Membership>=<raft::membership::autopilot::Autopilot>::next_change(v::<&mut raft::membership::autopilot::Autopilot>(),v::<&raft::consensus::Status>(),v::<u64>());}}
{fn f(){let _:Option<raft::consensus::NodeId>=<raft::consensus::Raft>::leader(v::<&raft::consensus::Raft>());}}
{fn f(){let _:Option<raft::consensus::NodeId>=<raft::membership::autopilot::Autopilot>::successor(v::<&raft::membership::autopilot::Autopilot>(),v::<&raft::consensus::Status>(),v::<&std::collections::BTreeSet<raft::consensus::NodeId>>(),v::<Option<raft::consensus::Index>>());}}
{fn f(){let _:Option<raft::consensus::SnapshotMeta>=<raft::consensus::Raft>::describe(v::<&raft::consensus::Raft>(),v::<raft::consensus::Index>());}}
{fn f(){let _:Option<raft::consensus::Term>=<raft::consensus::Raft>::term_at(v::<&raft::consensus::Raft>(),v::<raft::consensus::Index>());}}
{fn f(){let _:Option<raft::membership::peer_list::Difference>=<raft::membership::peer_list::PeerList>::difference(v::<&raft::membership::peer_list::PeerList>(),v::<&[String]>());}}
{fn f(){let _:Option<raft::pipeline::digest_commits::MachineCall>=<raft::pipeline::digest_commits::DigestCommits>::next_call(v::<&mut raft::pipeline::digest_commits::DigestCommits>());}}
{fn f(){let _:Option<raft::pipeline::digest_commits::MachineCall>=<raft::pipeline::digest_entries::DigestEntries>::next_call(v::<&mut raft::pipeline::digest_entries::DigestEntries>());}}
{fn f(){let _:Option<raft::pipeline::pending::Waiting>=<raft::pipeline::pending::Pending>::take_committed(v::<&mut raft::pipeline::pending::Pending>(),v::<raft::consensus::LogId>(),v::<Option<raft::consensus::NodeId>>());}}
{fn f(){let _:Option<raft::session::SessionTableHeader>=<raft::session::SessionTable>::header(v::<&[u8]>());}}
{fn f(){let _:Option<raft::snapshots::storage::StoredSnapshot>=<raft::snapshots::local::LocalSnapshots>::find(v::<&raft::snapshots::local::LocalSnapshots>(),v::<raft::consensus::LogId>());}}
{fn f(){let _:Option<raft::snapshots::storage::StoredSnapshot>=<raft::snapshots::local::LocalSnapshots>::find_or_newer(v::<&raft::snapshots::local::LocalSnapshots>(),v::<raft::consensus::LogId>());}}
{fn f(){let _:Option<raft::snapshots::storage::StoredSnapshot>=<raft::snapshots::storage::Store>::newest(v::<&raft::snapshots::storage::Store>());}}
{fn f(){let _:Option<std::net::SocketAddr>=<protocol::wire::Listener>::local_address(v::<&protocol::wire::Listener>());}}
{fn f(){let _:Option<std::path::PathBuf>=state_machine::bindings::executable::find(v::<&std::path::Path>());}}
{fn f(){let _:Option<u128>=<member::swim::Swim>::unreadable_cluster(v::<&member::swim::Swim>());}}
{fn f(){let _:Option<u128>=<raft::membership::node::Node>::cluster(v::<&raft::membership::node::Node>());}}
{fn f(){let _:Option<u128>=<raft::snapshots::storage::Store>::origin(v::<&raft::snapshots::storage::Store>());}}
{fn f(){let _:Option<u128>=member::codec::cluster_of(v::<&[u8]>());}}
{fn f(){let _:Option<u16>=raft::settings::default_etcd_port(v::<u16>());}}
{fn f(){let _:Option<u64>=<protocol::machine::Query>::checksum_at(v::<&protocol::machine::Query>());}}
{fn f(){let _:Option<u64>=<protocol::machine::entries::EntryHeader>::index_floor(v::<&protocol::machine::entries::EntryHeader>());}}
{fn f(){let _:Option<u8>=<protocol::wire::Hello>::common_version(v::<&protocol::wire::Hello>(),v::<&protocol::wire::Hello>());}}
{fn f(){let _:Result<(),&'static str>=<raft::consensus::Membership>::check(v::<&raft::consensus::Membership>());}}
{fn f(){let _:Result<(),&'static str>=raft::consensus::check_snapshot(v::<&raft::consensus::SnapshotMeta>(),v::<raft::consensus::Term>());}}
{fn f(){let _:Result<(),String>=<raft::pipeline::machine_link::KnownMachine>::check_type(v::<&raft::pipeline::machine_link::KnownMachine>(),v::<bool>(),v::<&str>());}}
{fn f(){let _:Result<(),String>=<raft_client::bench::Workload>::check(v::<&raft_client::bench::Workload>());}}
{fn f(){let _:Result<(),member::store::StoreError>=<member::store::Store>::save(v::<&member::store::Store>(),v::<&member::store::Saved>());}}
{fn f(){let _:Result<(),protocol::etcd::Refusal>=<protocol::etcd::Request>::check(v::<&protocol::etcd::Request>());}}
{fn f(){let _:Result<(),protocol::keys::KeyFileError>=<protocol::keys::KeyFile>::write(v::<&protocol::keys::KeyFile>(),v::<&protocol::keys::ClusterKeys>());}}
{fn f(){let _:Result<(),protocol::machine::snapshot::ParseError>=<protocol::machine::snapshot::SnapshotParser>::finish(v::<protocol::machine::snapshot::SnapshotParser>());}}
{fn f(){let _:Result<(),protocol::member::TagsError>=<protocol::member::Tags>::check(v::<&protocol::member::Tags>());}}
{fn f(){let _:Result<(),protocol::member::TagsError>=protocol::member::check_text(v::<&str>(),v::<&str>(),v::<usize>());}}
{fn f(){let _:Result<(),protocol::token::Denied>=<protocol::token::Role>::require(v::<protocol::token::Role>(),v::<protocol::token::Role>());}}
{fn f(){let _:Result<(),raft::membership::identity::IdentityError>=<raft::membership::identity::DataDir>::adopt_cluster(v::<&mut raft::membership::identity::DataDir>(),v::<u128>());}}
{fn f(){let _:Result<(),raft::membership::identity::IdentityError>=<raft::membership::identity::DataDir>::begin_boot(v::<&mut raft::membership::identity::DataDir>(),v::<bool>());}}
{fn f(){let _:Result<(),raft::membership::identity::IdentityError>=<raft::membership::identity::DataDir>::finish_bootstrap(v::<&mut raft::membership::identity::DataDir>());}}
{fn f(){let _:Result<(),raft::membership::identity::IdentityError>=<raft::membership::identity::DataDir>::note_left(v::<&raft::membership::identity::DataDir>());}}
{fn f(){let _:Result<(),raft::membership::identity::IdentityError>=<raft::membership::node::Node>::adopt_cluster(v::<&raft::membership::node::Node>(),v::<u128>());}}
{fn f(){let _:Result<(),raft::membership::identity::IdentityError>=<raft::membership::node::Node>::finish_bootstrap(v::<&raft::membership::node::Node>());}}
{fn f(){let _:Result<(),raft::membership::identity::IdentityError>=<raft::membership::node::Node>::note_left(v::<&raft::membership::node::Node>());}}
{fn f(){let _:Result<(),raft::snapshots::storage::SnapshotError>=<raft::snapshots::local::LocalSnapshots>::verify(v::<&raft::snapshots::local::LocalSnapshots>(),v::<&raft::snapshots::storage::StoredSnapshot>());}}
{fn f(){let _:Result<(),raft::snapshots::storage::SnapshotError>=<raft::snapshots::storage::NewSnapshot>::push(v::<&mut raft::snapshots::storage::NewSnapshot>(),v::<&[u8]>());}}
{fn f(){let _:Result<(),raft::snapshots::storage::SnapshotError>=<raft::snapshots::storage::Store>::set_aside(v::<&raft::snapshots::storage::Store>(),v::<&raft::snapshots::storage::StoredSnapshot>(),v::<&raft::snapshots::storage::SnapshotDamage>());}}
{fn f(){let _:Result<(),raft::wal::WriteError>=<raft::wal::Wal>::compact(v::<&mut raft::wal::Wal>(),v::<&raft::consensus::SnapshotMeta>());}}
{fn f(){let _:Result<(member::swim::message::Envelope,Vec<member::swim::message::Update>,),member::swim::MalformedBody>=member::swim::message::decode_body(v::<&[u8]>());}}
{fn f(){let _:Result<(raft::snapshots::storage::Store,Vec<raft::snapshots::storage::SnapshotDamage>,),raft::snapshots::storage::SnapshotError>=<raft::snapshots::storage::Store>::open(v::<std::sync::Arc<(dyn raft::wal::Disk)>>(),v::<&std::path::Path>(),v::<Option<u128>>(),v::<usize>());}}
{fn f(){let _:Result<(raft::wal::Wal,raft::consensus::Restored,),raft::wal::OpenError>=<raft::wal::Wal>::open(v::<std::sync::Arc<(dyn raft::wal::Disk)>>(),v::<&std::path::Path>(),v::<raft::wal::Options>());}}
{fn f(){let _:Result<Option<bytes::Bytes>,String>=protocol::kv::json::take_bytes(v(),v::<&str>());}}
{fn f(){let _:Result<Option<bytes::Bytes>,protocol::kv::command::MalformedAnswer>=protocol::kv::command::decode_value(v::<&bytes::Bytes>());}}
{fn f(){let _:Result<Option<bytes::Bytes>,raft::snapshots::storage::SnapshotError>=<raft::snapshots::storage::SnapshotReader>::next_piece(v::<&mut raft::snapshots::storage::SnapshotReader>());}}
{fn f(){let _:Result<Option<member::store::Saved>,member::store::StoreError>=<member::store::Store>::load(v::<&member::store::Store>());}}
{fn f(){let _:Result<Option<protocol::keys::ClusterKeys>,protocol::keys::KeyFileError>=<protocol::keys::KeyFile>::read(v::<&protocol::keys::KeyFile>());}}
{fn f(){let _:Result<Option<protocol::kv::command::Versioned>,protocol::kv::command::MalformedAnswer>=protocol::kv::command::decode_versioned(v::<&bytes::Bytes>());}}
{fn f(){let _:Result<Result<protocol::machine::SnapshotChunk,protocol::machine::SnapshotError>,state_machine::machine::MachineError>=<state_machine::host::PinnedSnapshot>::read(v::<&state_machine::host::PinnedSnapshot>(),v::<u64>());}}
{fn f(){let _:Result<String,String>=protocol::settings::log::filter();}}
{fn f(){let _:Result<String,String>=protocol::settings::log::set_filter(v::<&str>());}}
{fn f(){let _:Result<Vec<protocol::machine::entries::Entry>,protocol::machine::entries::BlobError>=<protocol::machine::entries::EntryBlob>::decode(v::<&protocol::machine::entries::EntryBlob>());}}
{fn f(){let _:Result<Vec<raft::consensus::Entry>,raft::pipeline::entries::MalformedEntries>=raft::pipeline::entries::decode(v::<raft::consensus::LogId>(),v::<&bytes::Bytes>());}}
{fn f(){let _:Result<Vec<raft::consensus::Entry>,raft::wal::ReadError>=<raft::wal::Wal>::read(v::<&mut raft::wal::Wal>(),v::<raft::consensus::Index>(),v::<raft::consensus::Index>(),v::<usize>());}}
{fn f(){let _:Result<Vec<u8>,member::codec::DatagramError>=<member::codec::Codec>::decode(v::<&member::codec::Codec>(),v::<&[u8]>());}}
{fn f(){let _:Result<Vec<u8>,protocol::machine::snapshot::ParseError>=<protocol::machine::snapshot::SnapshotParser>::push(v::<&mut protocol::machine::snapshot::SnapshotParser>(),v::<&[u8]>());}}
{fn f(){let _:Result<Vec<u8>,raft::snapshots::storage::SnapshotError>=<raft::snapshots::local::LocalSnapshots>::session_table(v::<&raft::snapshots::local::LocalSnapshots>(),v::<&raft::snapshots::storage::StoredSnapshot>());}}
{fn f(){let _:Result<Vec<u8>,raft::snapshots::storage::SnapshotError>=<raft::snapshots::storage::IncomingSnapshot>::session_table(v::<&raft::snapshots::storage::IncomingSnapshot>());}}
{fn f(){let _:Result<Vec<u8>,raft::snapshots::storage::SnapshotError>=<raft::snapshots::storage::Store>::session_table(v::<&raft::snapshots::storage::Store>(),v::<&raft::snapshots::storage::StoredSnapshot>());}}
{fn f(){let _:Result<bytes::Bytes,protocol::kv::command::CommandError>=<protocol::kv::table::Command>::encode(v::<&protocol::kv::table::Command>());}}
{fn f(){let _:Result<bytes::Bytes,raft::snapshots::storage::SnapshotError>=<raft::snapshots::storage::SnapshotReader>::read_at(v::<&raft::snapshots::storage::SnapshotReader>(),v::<u64>(),v::<usize>());}}
{fn f(){let _:Result<member::store::Store,member::store::StoreError>=<member::store::Store>::open(v::<&std::path::Path>());}}
{fn f(){let _:Result<protocol::keys::ClusterKeys,protocol::keys::KeyFileError>=<protocol::keys::KeyFile>::create(v::<&protocol::keys::KeyFile>());}}
{fn f(){let _:Result<protocol::kv::command::CasResult,protocol::kv::command::MalformedAnswer>=protocol::kv::command::decode_cas_result(v::<&bytes::Bytes>());}}
{fn f(){let _:Result<protocol::kv::command::TransactionResult,protocol::kv::command::MalformedAnswer>=protocol::kv::command::decode_transaction(v::<&bytes::Bytes>());}}
{fn f(){let _:Result<protocol::kv::list::List,protocol::kv::command::MalformedAnswer>=protocol::kv::list::decode_list(v::<&bytes::Bytes>());}}
{fn f(){let _:Result<protocol::kv::table::Command,String>=protocol::kv::json::operation(v::<serde_json::Value>());}}
{fn f(){let _:Result<protocol::kv::table::Command,protocol::kv::command::CommandError>=<protocol::kv::table::Command>::decode(v::<&bytes::Bytes>());}}
{fn f(){let _:Result<protocol::settings::Merged,protocol::settings::SettingError>=<protocol::settings::Layers<'_>>::merge(v::<&protocol::settings::Layers<'_>>(),v(),v::<&[std::ffi::OsString]>());}}
{fn f(){let _:Result<raft::membership::identity::DataDir,raft::membership::identity::IdentityError>=<raft::membership::identity::DataDir>::open(v::<&std::path::Path>());}}
{fn f(){let _:Result<raft::membership::identity::DataDir,raft::membership::identity::IdentityError>=<raft::membership::identity::DataDir>::open_on(v::<std::sync::Arc<(dyn raft::wal::Disk)>>(),v::<&std::path::Path>());}}
{fn f(){let _:Result<raft::membership::peer_list::PeerList,raft::membership::peer_list::PeerListError>=<raft::membership::peer_list::PeerList>::read(v::<&std::path::Path>(),v::<usize>());}}
{fn f(){let _:Result<raft::process::Stored,raft::process::RunError>=<raft::process::Stored>::open(v::<&std::sync::Arc<(dyn raft::wal::Disk)>>(),v::<&raft::process::StorageOptions>());}}
{fn f(){let _:Result<raft::session::SessionTable,raft::session::SessionTableError>=<raft::session::SessionTable>::beside(v::<&raft::consensus::SnapshotMeta>(),v::<&[u8]>());}}
{fn f(){let _:Result<raft::session::SessionTable,raft::session::SessionTableError>=<raft::session::SessionTable>::decode(v::<&[u8]>());}}
{fn f(){let _:Result<raft::snapshots::continuity::Joined,raft::snapshots::continuity::LogSnapshotMismatch>=raft::snapshots::continuity::join(v::<raft::consensus::Restored>(),v::<Option<raft::consensus::SnapshotMeta>>());}}
{fn f(){let _:Result<raft::snapshots::storage::IncomingSnapshot,raft::snapshots::storage::SnapshotError>=<raft::snapshots::storage::Store>::receive(v::<&raft::snapshots::storage::Store>(),v::<&raft::snapshots::storage::StoredSnapshot>(),v::<u128>());}}
{fn f(){let _:Result<raft::snapshots::storage::Inspection,raft::snapshots::storage::SnapshotError>=raft::snapshots::storage::inspect(v::<&(dyn raft::wal::Disk)>(),v::<&std::path::Path>());}}
{fn f(){let _:Result<raft::snapshots::storage::NewSnapshot,raft::snapshots::storage::SnapshotError>=<raft::snapshots::storage::Store>::take(v::<&raft::snapshots::storage::Store>(),v::<&raft::consensus::SnapshotMeta>(),v::<u128>(),v::<&[u8]>());}}
{fn f(){let _:Result<raft::snapshots::storage::SnapshotReader,raft::snapshots::storage::SnapshotError>=<raft::snapshots::local::LocalSnapshots>::read(v::<&raft::snapshots::local::LocalSnapshots>(),v::<&raft::snapshots::storage::StoredSnapshot>());}}
{fn f(){let _:Result<raft::snapshots::storage::SnapshotReader,raft::snapshots::storage::SnapshotError>=<raft::snapshots::storage::SnapshotReader>::open(v::<&(dyn raft::wal::Disk)>(),v::<&std::path::Path>());}}
{fn f(){let _:Result<raft::snapshots::storage::SnapshotReader,raft::snapshots::storage::SnapshotError>=<raft::snapshots::storage::Store>::read(v::<&raft::snapshots::storage::Store>(),v::<&raft::snapshots::storage::StoredSnapshot>());}}
{fn f(){let _:Result<raft::snapshots::storage::StoredSnapshot,raft::snapshots::storage::SnapshotError>=<raft::snapshots::storage::IncomingSnapshot>::finish(v::<raft::snapshots::storage::IncomingSnapshot>());}}
{fn f(){let _:Result<raft::snapshots::storage::StoredSnapshot,raft::snapshots::storage::SnapshotError>=<raft::snapshots::storage::NewSnapshot>::finish(v::<raft::snapshots::storage::NewSnapshot>());}}
{fn f(){let _:Result<raft::snapshots::storage::StoredSnapshot,raft::snapshots::storage::SnapshotError>=<raft::snapshots::storage::Store>::copy_state(v::<&raft::snapshots::storage::Store>(),v::<raft::snapshots::storage::SnapshotReader>(),v::<&raft::consensus::SnapshotMeta>(),v::<u128>(),v::<&[u8]>());}}
{fn f(){let _:Result<raft::wal::Durable,raft::wal::WriteError>=<raft::wal::Wal>::append(v::<&mut raft::wal::Wal>(),v::<&[raft::consensus::Persist]>());}}
{fn f(){let _:Result<raft::wal::Inspection,raft::wal::DiskError>=raft::wal::inspect(v::<&(dyn raft::wal::Disk)>(),v::<&std::path::Path>(),v::<&mut (dyn std::ops::FnMut(raft::wal::Item))>());}}
{fn f(){let _:Result<serde_json::Value,protocol::kv::command::MalformedAnswer>=<protocol::kv::table::Reply>::add_to(v::<protocol::kv::table::Reply>(),v::<serde_json::Value>(),v::<Option<&bytes::Bytes>>());}}
{fn f(){let _:Result<state_machine::bindings::Answer,state_machine::bindings::NoAnswer>=<state_machine::bindings::Answer>::parse(v::<&[u8]>());}}
{fn f(){let _:Result<state_machine::kv::DiskEngine,state_machine::machine::MachineError>=<state_machine::kv::DiskEngine>::open(v::<&std::path::Path>());}}
{fn f(){let _:Result<u128,raft::membership::identity::IdentityError>=<raft::membership::identity::DataDir>::bootstrap_cluster(v::<&mut raft::membership::identity::DataDir>());}}
{fn f(){let _:Result<u128,raft::membership::identity::IdentityError>=<raft::membership::node::Node>::bootstrap_cluster(v::<&raft::membership::node::Node>());}}
{fn f(){let _:Result<u64,protocol::client::introduction::IntroductionError>=<protocol::client::introduction::Introduction>::check(v::<&protocol::client::introduction::Introduction>());}}
{fn f(){let _:Result<u64,protocol::kv::command::MalformedAnswer>=protocol::kv::command::decode_failed_check(v::<&bytes::Bytes>());}}
{fn f(){let _:Result<u64,raft::snapshots::storage::SnapshotError>=<raft::snapshots::storage::IncomingSnapshot>::push(v::<&mut raft::snapshots::storage::IncomingSnapshot>(),v::<u64>(),v::<&[u8]>());}}
{fn f(){let _:String=<protocol::client::backups::Backups>::line(v::<&protocol::client::backups::Backups>(),v::<u64>());}}
{fn f(){let _:String=<protocol::keys::ClusterKeys>::to_text(v::<&protocol::keys::ClusterKeys>());}}
{fn f(){let _:String=<protocol::machine::versions::Version>::added_to(v::<protocol::machine::versions::Version>(),v::<&str>());}}
{fn f(){let _:String=<raft_client::bench::Report>::text(v::<&raft_client::bench::Report>());}}
{fn f(){let _:String=protocol::client::backups::age_text(v::<u64>());}}
{fn f(){let _:String=protocol::client::overview::size_text(v::<u64>());}}
{fn f(){let _:String=protocol::hex::to_hex(v::<&[u8]>());}}
{fn f(){let _:String=protocol::kv::purpose::text(v::<&[u8]>());}}
{fn f(){let _:String=protocol::level::added_to(v::<&str>());}}
{fn f(){let _:String=protocol::level::store_version();}}
{fn f(){let _:String=protocol::machine::failure::at_entries(v::<&(dyn std::fmt::Display)>(),v::<Option<&std::ops::RangeInclusive<u64>>>());}}
{fn f(){let _:String=protocol::machine::failure::name_entries(v::<&std::ops::RangeInclusive<u64>>());}}
{fn f(){let _:String=protocol::machine::failure::one_line(v::<&str>());}}
{fn f(){let _:Vec<(member::swim::MemberId,member::swim::Status,&member::swim::Profile,)>=<member::swim::Swim>::view(v::<&member::swim::Swim>());}}
{fn f(){let _:Vec<String>=<protocol::settings::File>::unused(v::<&protocol::settings::File>(),v::<&[protocol::settings::Row]>());}}
{fn f(){let _:Vec<String>=<raft::pipeline::digest_entries::Condition>::clock_warnings(v::<&raft::pipeline::digest_entries::Condition>());}}
{fn f(){let _:Vec<String>=protocol::settings::keys(v());}}
{fn f(){let _:Vec<protocol::client::overview::LogLine>=protocol::settings::recent_lines();}}
{fn f(){let _:Vec<raft::consensus::Entry>=<raft::consensus::Raft>::cached_entries(v::<&raft::consensus::Raft>(),v::<raft::consensus::Index>(),v::<raft::consensus::Index>(),v::<usize>());}}
{fn f(){let _:Vec<raft::membership::autopilot::GossipMember>=raft::network::gossip_link::gossip_members(v::<&protocol::member::View>(),v::<Option<u128>>());}}
{fn f(){let _:Vec<raft::pipeline::pending::Waiting>=<raft::pipeline::pending::Pending>::take_replaced(v::<&mut raft::pipeline::pending::Pending>(),v::<raft::consensus::Index>());}}
{fn f(){let _:Vec<raft::snapshots::storage::StoredSnapshot>=<raft::snapshots::storage::Store>::all(v::<&raft::snapshots::storage::Store>());}}
{fn f(){let _:Vec<std::net::SocketAddr>=<member::seeds::Resolver>::on_resolved(v::<&mut member::seeds::Resolver>(),v::<member::seeds::Resolved>());}}
{fn f(){let _:Vec<u8>=<member::codec::Codec>::encode(v::<&member::codec::Codec>(),v::<&[u8]>(),v::<&[u8;24]>());}}
{fn f(){let _:Vec<u8>=<member::swim::message::BodyWriter>::finish(v::<member::swim::message::BodyWriter>());}}
{fn f(){let _:Vec<u8>=<member::swim::message::Update>::encode(v::<&member::swim::message::Update>());}}
{fn f(){let _:Vec<u8>=<protocol::machine::snapshot::Relabel>::finish(v::<protocol::machine::snapshot::Relabel>());}}
{fn f(){let _:Vec<u8>=<protocol::machine::snapshot::Relabel>::push(v::<&mut protocol::machine::snapshot::Relabel>(),v::<&[u8]>());}}
{fn f(){let _:Vec<u8>=<raft::session::SessionTable>::encode(v::<&raft::session::SessionTable>());}}
{fn f(){let _:Vec<u8>=raft::snapshots::storage::padding(v::<u64>());}}
{fn f(){let _:[u8;32]=<protocol::keys::ClusterKey>::authenticate(v::<&protocol::keys::ClusterKey>(),v::<&str>(),v::<&[u8]>());}}
{fn f(){let _:[u8;32]=<protocol::keys::ClusterKey>::derive(v::<&protocol::keys::ClusterKey>(),v::<&str>());}}
{fn f(){let _:_=<protocol::keys::ClusterKeys>::iter(v::<&protocol::keys::ClusterKeys>());}}
{fn f(){let _:_=<raft::membership::peer_list::PeerList>::others(v::<&raft::membership::peer_list::PeerList>());}}
{fn f(){let _:_=<raft::network::connection_limits::SilentConnections>::add(v::<&mut raft::network::connection_limits::SilentConnections>());}}
{fn f(){let _:_=<raft::network::forward::ForwardItem>::new(v::<raft::network::peer_contract::Forward>(),v::<std::time::Instant>());}}
{fn f(){let _:_=<raft::network::peer_search::Introductions>::new(v::<Option<&raft::membership::peer_list::PeerList>>());}}
{fn f(){let _:_=protocol::etcd::changes_to_json(v::<&[protocol::etcd::messages::Event]>());}}
{fn f(){let _:_=protocol::settings::environment::without_irregular(v());}}
{fn f(){let _:_=protocol::shortage::runtime();}}
{fn f(){let _:_=protocol::text_file::lines(v::<&str>());}}
{fn f(){let _:_=protocol::wire::provider();}}
{fn f(){let _:_=raft::network::http::https::read(v::<&std::path::Path>(),v::<&std::path::Path>());}}
{fn f(){let _:_=raft::offline::commands();}}
{fn f(){let _:_=raft_client::command::definition();}}
{fn f(){let _:_=raft_client::command::matches(v::<&[std::ffi::OsString]>());}}
{fn f(){let _:_=raft_client::parse_endpoints(v::<&str>());}}
{fn f(){let _:bool=<member::codec::Codec>::is_compatible(v::<&member::codec::Codec>(),v::<Option<u128>>());}}
{fn f(){let _:bool=<member::key::KeyRing>::is_empty(v::<&member::key::KeyRing>());}}
{fn f(){let _:bool=<member::seeds::Resolver>::has_tried_all(v::<&member::seeds::Resolver>());}}
{fn f(){let _:bool=<member::store::Saved>::needs_new_block(v::<&member::store::Saved>(),v::<member::swim::Incarnation>());}}
{fn f(){let _:bool=<member::swim::Incarnation>::may_accuse(v::<member::swim::Incarnation>());}}
{fn f(){let _:bool=<member::swim::Profile>::is_valid(v::<&member::swim::Profile>());}}
{fn f(){let _:bool=<member::swim::Status>::is_replaced_by(v::<member::swim::Status>(),v::<member::swim::Status>());}}
{fn f(){let _:bool=<member::swim::Swim>::seeds_tried(v::<&member::swim::Swim>());}}
{fn f(){let _:bool=<member::swim::message::BodyWriter>::push(v::<&mut member::swim::message::BodyWriter>(),v::<&member::swim::message::Update>());}}
{fn f(){let _:bool=<member::swim::message::BodyWriter>::push_encoded(v::<&mut member::swim::message::BodyWriter>(),v::<&[u8]>());}}
{fn f(){let _:bool=<protocol::client::CommittedEntry>::is_command(v::<&protocol::client::CommittedEntry>());}}
{fn f(){let _:bool=<protocol::client::MemberStatus>::is_current(v::<&protocol::client::MemberStatus>());}}
{fn f(){let _:bool=<protocol::client::NodeStatus>::finds_peers(v::<&protocol::client::NodeStatus>());}}
{fn f(){let _:bool=<protocol::client::SubmitError>::is_no_room(v::<&protocol::client::SubmitError>());}}
{fn f(){let _:bool=<protocol::client::SubmitError>::is_sequence_reused(v::<&protocol::client::SubmitError>());}}
{fn f(){let _:bool=<protocol::etcd::KeyRange>::contains(v::<&protocol::etcd::KeyRange>(),v::<&[u8]>());}}
{fn f(){let _:bool=<protocol::etcd::Request>::is_query(v::<&protocol::etcd::Request>());}}
{fn f(){let _:bool=<protocol::etcd::messages::AlarmAction>::is_valid(v::<i32>());}}
{fn f(){let _:bool=<protocol::etcd::messages::CompareResult>::is_valid(v::<i32>());}}
{fn f(){let _:bool=<protocol::etcd::messages::CompareTarget>::is_valid(v::<i32>());}}
{fn f(){let _:bool=<protocol::etcd::messages::EventType>::is_valid(v::<i32>());}}
{fn f(){let _:bool=<protocol::etcd::messages::Filter>::is_valid(v::<i32>());}}
{fn f(){let _:bool=<protocol::etcd::messages::RangeRequest>::admits(v::<&protocol::etcd::messages::RangeRequest>(),v::<&protocol::etcd::messages::KeyValue>());}}
{fn f(){let _:bool=<protocol::etcd::messages::RangeRequest>::is_satisfied_by(v::<&protocol::etcd::messages::RangeRequest>(),v::<usize>());}}
{fn f(){let _:bool=<protocol::etcd::messages::RangeRequest>::join(v::<&mut protocol::etcd::messages::RangeRequest>(),v::<&mut protocol::etcd::messages::RangeResponse>(),v::<protocol::etcd::RangePart>());}}
{fn f(){let _:bool=<protocol::etcd::messages::RangeRequest>::needs_values(v::<&protocol::etcd::messages::RangeRequest>());}}
{fn f(){let _:bool=<protocol::etcd::messages::SortOrder>::is_valid(v::<i32>());}}
{fn f(){let _:bool=<protocol::etcd::messages::SortTarget>::is_valid(v::<i32>());}}
{fn f(){let _:bool=<protocol::etcd::messages::TxnRequest>::only_reads(v::<&protocol::etcd::messages::TxnRequest>());}}
{fn f(){let _:bool=<protocol::keys::ClusterKey>::verify(v::<&protocol::keys::ClusterKey>(),v::<&str>(),v::<&[u8]>(),v::<&[u8;32]>());}}
{fn f(){let _:bool=<protocol::kv::list::ListEncoder>::push(v::<&mut protocol::kv::list::ListEncoder>(),v::<&[u8]>(),v::<u64>(),v::<&[u8]>());}}
{fn f(){let _:bool=<protocol::kv::table::Command>::needs_room(v::<&protocol::kv::table::Command>());}}
{fn f(){let _:bool=<protocol::kv::table::Verb>::is_condition(v::<&protocol::kv::table::Verb>());}}
{fn f(){let _:bool=<protocol::machine::entries::EntryBlob>::is_empty(v::<&protocol::machine::entries::EntryBlob>());}}
{fn f(){let _:bool=<protocol::machine::entries::EntryBlobBuilder>::is_empty(v::<&protocol::machine::entries::EntryBlobBuilder>());}}
{fn f(){let _:bool=<protocol::machine::snapshot::SnapshotReader>::is_at_end(v::<&protocol::machine::snapshot::SnapshotReader>());}}
{fn f(){let _:bool=<protocol::token::Token>::is_expired(v::<&protocol::token::Token>());}}
{fn f(){let _:bool=<protocol::token::Token>::is_of(v::<&protocol::token::Token>(),v::<&protocol::keys::ClusterKeys>());}}
{fn f(){let _:bool=<protocol::wire::Endpoint>::is_local(v::<&protocol::wire::Endpoint>());}}
{fn f(){let _:bool=<raft::command::Command>::is_comparison(v::<&raft::command::Command>());}}
{fn f(){let _:bool=<raft::consensus::Membership>::contains(v::<&raft::consensus::Membership>(),v::<raft::consensus::NodeId>());}}
{fn f(){let _:bool=<raft::consensus::Membership>::is_joint(v::<&raft::consensus::Membership>());}}
{fn f(){let _:bool=<raft::consensus::Membership>::is_sole_voter(v::<&raft::consensus::Membership>(),v::<raft::consensus::NodeId>());}}
{fn f(){let _:bool=<raft::consensus::Membership>::is_voter(v::<&raft::consensus::Membership>(),v::<raft::consensus::NodeId>());}}
{fn f(){let _:bool=<raft::consensus::Message>::is_answer(v::<&raft::consensus::Message>());}}
{fn f(){let _:bool=<raft::membership::autopilot::Autopilot>::is_leaving(v::<&raft::membership::autopilot::Autopilot>(),v::<raft::consensus::NodeId>());}}
{fn f(){let _:bool=<raft::membership::peer_list::PeerList>::is_first(v::<&raft::membership::peer_list::PeerList>());}}
{fn f(){let _:bool=<raft::network::backlog::Backlog>::is_full(v::<&raft::network::backlog::Backlog>());}}
{fn f(){let _:bool=<raft::network::forward::ForwardItem>::is_abandoned(v::<&raft::network::forward::ForwardItem>());}}
{fn f(){let _:bool=<raft::network::gossip_link::GossipView>::is_connected(v::<&raft::network::gossip_link::GossipView>());}}
{fn f(){let _:bool=<raft::network::inbound::Inbound>::is_gone(v::<&raft::network::inbound::Inbound>(),v::<raft::consensus::NodeId>());}}
{fn f(){let _:bool=<raft::network::leaving::Leaving>::has_left(v::<&raft::network::leaving::Leaving>());}}
{fn f(){let _:bool=<raft::network::peer_contract::Majority>::commits(v::<&raft::network::peer_contract::Majority>());}}
{fn f(){let _:bool=<raft::pipeline::digest_commits::CommitsStatus>::is_attached(v::<&raft::pipeline::digest_commits::CommitsStatus>());}}
{fn f(){let _:bool=<raft::pipeline::digest_commits::DigestCommits>::awaits_switch(v::<&mut raft::pipeline::digest_commits::DigestCommits>(),v::<raft::consensus::Index>(),v::<raft::consensus::Index>());}}
{fn f(){let _:bool=<raft::pipeline::digest_commits::DigestCommits>::has_needed_version(v::<&mut raft::pipeline::digest_commits::DigestCommits>(),v::<raft::consensus::Index>());}}
{fn f(){let _:bool=<raft::pipeline::digest_entries::DigestEntries>::is_drained(v::<&raft::pipeline::digest_entries::DigestEntries>());}}
{fn f(){let _:bool=<raft::pipeline::machine_link::KnownMachine>::is_of_another_type(v::<&raft::pipeline::machine_link::KnownMachine>(),v::<&str>());}}
{fn f(){let _:bool=<raft::pipeline::machine_link::KnownMachine>::validates(v::<&raft::pipeline::machine_link::KnownMachine>(),v::<&bytes::Bytes>());}}
{fn f(){let _:bool=<raft::process::tasks::Synced>::anything(v::<raft::process::tasks::Synced>());}}
{fn f(){let _:bool=<raft::session::SessionTable>::covers(v::<&raft::session::SessionTable>(),v::<&raft::consensus::SnapshotMeta>());}}
{fn f(){let _:bool=<raft::session::Sessions>::holds_effects(v::<&raft::session::Sessions>());}}
{fn f(){let _:bool=<raft::session::Sessions>::is_open(v::<&raft::session::Sessions>(),v::<u64>());}}
{fn f(){let _:bool=<raft::session::Sessions>::skips(v::<&raft::session::Sessions>(),v::<raft::consensus::Index>());}}
{fn f(){let _:bool=<raft::snapshots::capture::Schedule>::is_due(v::<&raft::snapshots::capture::Schedule>(),v::<u64>(),v::<u64>(),v::<bool>());}}
{fn f(){let _:bool=<raft::wal::DiskError>::is_full(v::<&raft::wal::DiskError>());}}
{fn f(){let _:bool=<raft_client::bench::Report>::is_empty(v::<&raft_client::bench::Report>());}}
{fn f(){let _:bool=<state_machine::machine::MachineError>::is_disk_full(v::<&state_machine::machine::MachineError>());}}
{fn f(){let _:bool=protocol::machine::agenda::is_announced(v::<&str>());}}
{fn f(){let _:bool=protocol::machine::failure::blames_command(v::<&str>());}}
{fn f(){let _:bool=protocol::machine::failure::is_at_entries(v::<&str>());}}
{fn f(){let _:bool=protocol::machine::queries::is_announced(v::<&str>());}}
{fn f(){let _:bool=protocol::settings::environment::describes_service(v::<&str>(),v::<&str>());}}
{fn f(){let _:bool=protocol::settings::stop_with_supervisor();}}
{fn f(){let _:bool=protocol::shortage::is_cause_of(v::<&std::io::Error>());}}
{fn f(){let _:bool=protocol::wire::closed_by_peer(v::<&std::io::Result<()>>());}}
{fn f(){let _:bool=raft::membership::identity::exists(v::<&std::path::Path>());}}
{fn f(){let _:bool=state_machine::has_versions(v::<&std::path::Path>(),v::<&std::path::Path>());}}
{fn f(){let _:bytes::Bytes=<protocol::kv::list::ListEncoder>::finish(v::<protocol::kv::list::ListEncoder>(),v::<bool>());}}
{fn f(){let _:bytes::Bytes=<protocol::machine::agenda::Event>::encode(v::<&protocol::machine::agenda::Event>());}}
{fn f(){let _:bytes::Bytes=<raft::command::Command>::encode(v::<&raft::command::Command>());}}
{fn f(){let _:bytes::Bytes=<raft::command::Command>::level_body(v::<protocol::level::Level>());}}
{fn f(){let _:bytes::Bytes=<raft::command::Command>::quarantine_body(v::<raft::consensus::Index>());}}
{fn f(){let _:bytes::Bytes=<raft::command::Command>::switch_body(v::<protocol::machine::versions::Version>(),v::<Option<raft::consensus::Index>>());}}
{fn f(){let _:bytes::Bytes=<raft::command::Command>::ttl_body(v::<u64>());}}
{fn f(){let _:bytes::Bytes=protocol::kv::command::encode_cas_result(v::<&protocol::kv::command::CasResult>());}}
{fn f(){let _:bytes::Bytes=protocol::kv::command::encode_check(v::<bool>(),v::<u64>());}}
{fn f(){let _:bytes::Bytes=protocol::kv::command::encode_transaction(v::<&protocol::kv::command::TransactionResult>());}}
{fn f(){let _:bytes::Bytes=protocol::kv::command::encode_value(v::<Option<&[u8]>>());}}
{fn f(){let _:bytes::Bytes=protocol::kv::command::encode_versioned(v::<Option<&protocol::kv::command::Versioned>>());}}
{fn f(){let _:bytes::Bytes=raft::pipeline::entries::encode(v::<&[raft::consensus::Entry]>());}}
{fn f(){let _:i32=<protocol::etcd::Refusal>::code(v::<protocol::etcd::Refusal>());}}
{fn f(){let _:i64=<protocol::etcd::messages::Event>::revision(v::<&protocol::etcd::messages::Event>());}}
{fn f(){let _:i64=<protocol::etcd::messages::ResponseHeader>::revision(v::<Option<&protocol::etcd::messages::ResponseHeader>>());}}
{fn f(){let _:member::codec::Codec=<member::codec::Codec>::new(v::<Option<u128>>(),v::<member::key::KeyRing>());}}
{fn f(){let _:member::key::Key=<member::key::Key>::new(v::<&[u8;32]>());}}
{fn f(){let _:member::key::KeyRing=<member::key::KeyRing>::of_cluster(v::<&protocol::keys::ClusterKeys>());}}
{fn f(){let _:member::seeds::Resolver=<member::seeds::Resolver>::new(v::<Vec<member::seeds::Seed>>());}}
{fn f(){let _:member::store::Saved=<member::store::Saved>::with_reserved_above(v::<member::store::Saved>(),v::<member::swim::Incarnation>());}}
{fn f(){let _:member::swim::Incarnation=<member::swim::Incarnation>::next(v::<member::swim::Incarnation>());}}
{fn f(){let _:member::swim::MemberId=<member::swim::Swim>::id(v::<&member::swim::Swim>());}}
{fn f(){let _:member::swim::Output=<member::swim::Swim>::handle(v::<&mut member::swim::Swim>(),v::<u64>(),v::<std::net::SocketAddr>(),v::<&[u8]>());}}
{fn f(){let _:member::swim::Output=<member::swim::Swim>::join(v::<&mut member::swim::Swim>(),v::<std::net::SocketAddr>());}}
{fn f(){let _:member::swim::Output=<member::swim::Swim>::leave(v::<&mut member::swim::Swim>());}}
{fn f(){let _:member::swim::Output=<member::swim::Swim>::tick(v::<&mut member::swim::Swim>(),v::<u64>());}}
{fn f(){let _:member::swim::Status=<member::swim::Status>::new(v::<protocol::member::State>(),v::<member::swim::Incarnation>());}}
{fn f(){let _:member::swim::Status=<member::swim::Swim>::own_status(v::<&member::swim::Swim>());}}
{fn f(){let _:member::swim::Swim=<member::swim::Swim>::new(v::<member::swim::Start>());}}
{fn f(){let _:member::swim::message::BodyWriter=<member::swim::message::BodyWriter>::new(v::<member::swim::message::Envelope>(),v::<usize>());}}
{fn f(){let _:protocol::client::Outcome=raft::session::quarantined_outcome(v::<raft::consensus::Index>());}}
{fn f(){let _:protocol::client::Query=<protocol::client::recent::RecentQuery>::linearizable(v::<protocol::client::recent::RecentQuery>());}}
{fn f(){let _:protocol::client::SubmitError=<protocol::client::SubmitError>::no_room(v::<&str>());}}
{fn f(){let _:protocol::client::SubmitError=<protocol::client::SubmitError>::sequence_reused(v::<u64>());}}
{fn f(){let _:protocol::client::introduction::Introduction=<raft::network::peer_search::Introductions>::answer(v::<&raft::network::peer_search::Introductions>(),v::<&raft::membership::node::Node>(),v::<bool>(),v::<String>());}}
{fn f(){let _:protocol::client::overview::Overview=<protocol::client::overview::Overview>::merge(v::<protocol::client::overview::Overview>(),v::<Vec<protocol::client::overview::Overview>>(),v::<Vec<protocol::client::overview::NodeRow>>());}}
{fn f(){let _:protocol::etcd::HistoryRequest=<protocol::etcd::HistoryRequest>::new(v::<protocol::etcd::KeyRange>(),v::<i64>());}}
{fn f(){let _:protocol::etcd::KeyRange=<protocol::etcd::KeyRange>::new(v::<&bytes::Bytes>(),v::<&bytes::Bytes>());}}
{fn f(){let _:protocol::etcd::KeyRange=<protocol::etcd::KeyRange>::of_key(v::<bytes::Bytes>());}}
{fn f(){let _:protocol::etcd::KeyRange=<protocol::etcd::KeyRange>::of_prefix(v::<bytes::Bytes>());}}
{fn f(){let _:protocol::etcd::KeyRange=<protocol::etcd::Place>::all(v::<&[u8]>());}}
{fn f(){let _:protocol::etcd::Place=<protocol::etcd::Place>::new(v::<bytes::Bytes>(),v::<i64>());}}
{fn f(){let _:protocol::etcd::messages::AlarmAction=<protocol::etcd::messages::AlarmRequest>::action(v::<&protocol::etcd::messages::AlarmRequest>());}}
{fn f(){let _:protocol::etcd::messages::CompareResult=<protocol::etcd::messages::Compare>::result(v::<&protocol::etcd::messages::Compare>());}}
{fn f(){let _:protocol::etcd::messages::CompareTarget=<protocol::etcd::messages::Compare>::target(v::<&protocol::etcd::messages::Compare>());}}
{fn f(){let _:protocol::etcd::messages::EventType=<protocol::etcd::messages::Event>::kind(v::<&protocol::etcd::messages::Event>());}}
{fn f(){let _:protocol::etcd::messages::RangeRequest=<protocol::etcd::Place>::first(v::<&[u8]>());}}
{fn f(){let _:protocol::etcd::messages::RequestOp=<protocol::etcd::Place>::put(v::<&protocol::etcd::Place>(),v::<bytes::Bytes>());}}
{fn f(){let _:protocol::etcd::messages::SortOrder=<protocol::etcd::messages::RangeRequest>::sort_order(v::<&protocol::etcd::messages::RangeRequest>());}}
{fn f(){let _:protocol::etcd::messages::SortTarget=<protocol::etcd::messages::RangeRequest>::sort_target(v::<&protocol::etcd::messages::RangeRequest>());}}
{fn f(){let _:protocol::etcd::messages::TxnRequest=<protocol::etcd::Place>::enter(v::<&protocol::etcd::Place>(),v::<bytes::Bytes>());}}
{fn f(){let _:protocol::etcd::messages::TxnRequest=<protocol::etcd::Place>::if_kept(v::<&protocol::etcd::Place>(),v::<protocol::etcd::messages::RequestOp>());}}
{fn f(){let _:protocol::etcd::messages::TxnRequest=<protocol::etcd::Place>::leave(v::<&protocol::etcd::Place>());}}
{fn f(){let _:protocol::etcd::messages::TxnRequest=<protocol::etcd::Place>::look_ahead(v::<&protocol::etcd::Place>());}}
{fn f(){let _:protocol::etcd::messages::TxnRequest=<protocol::etcd::Place>::withdraw(v::<&protocol::etcd::Place>());}}
{fn f(){let _:protocol::keys::ClusterKey=<protocol::keys::ClusterKey>::random();}}
{fn f(){let _:protocol::keys::ClusterKeys=<protocol::keys::ClusterKeys>::followed_by(v::<&protocol::keys::ClusterKeys>(),v::<&protocol::keys::ClusterKeys>());}}
{fn f(){let _:protocol::keys::ClusterKeys=<protocol::keys::ClusterKeys>::random();}}
{fn f(){let _:protocol::keys::ClusterKeys=<raft::membership::node::Node>::keys(v::<&raft::membership::node::Node>());}}
{fn f(){let _:protocol::kv::list::ListEncoder=<protocol::kv::list::ListEncoder>::new(v::<bool>());}}
{fn f(){let _:protocol::kv::list::Range=<protocol::kv::list::Range>::of_prefix(v::<bytes::Bytes>());}}
{fn f(){let _:protocol::kv::table::Command=<protocol::kv::table::Command>::put_with_ttl(v::<bytes::Bytes>(),v::<bytes::Bytes>(),v::<u64>());}}
{fn f(){let _:protocol::level::Level=<raft::command::Command>::level(v::<&raft::command::Command>());}}
{fn f(){let _:protocol::level::Level=<raft::session::SessionTable>::level(v::<&raft::session::SessionTable>());}}
{fn f(){let _:protocol::level::Level=<raft::session::Sessions>::level(v::<&raft::session::Sessions>());}}
{fn f(){let _:protocol::level::Level=<raft::session::Sessions>::level_at(v::<&raft::session::Sessions>(),v::<raft::consensus::Index>());}}
{fn f(){let _:protocol::level::Level=protocol::level::named_in(v::<&str>());}}
{fn f(){let _:protocol::level::Level=protocol::level::of_store(v::<&str>());}}
{fn f(){let _:protocol::machine::CommandResult=<protocol::machine::agenda::Report>::into_result(v::<protocol::machine::agenda::Report>());}}
{fn f(){let _:protocol::machine::CommandResult=<protocol::machine::queries::Answers>::into_result(v::<protocol::machine::queries::Answers>());}}
{fn f(){let _:protocol::machine::Query=<protocol::machine::Query>::for_checksum(v::<u64>());}}
{fn f(){let _:protocol::machine::Query=<protocol::machine::agenda::Call>::into_query(v::<protocol::machine::agenda::Call>());}}
{fn f(){let _:protocol::machine::Query=<protocol::machine::queries::Queries>::into_query(v::<protocol::machine::queries::Queries>());}}
{fn f(){let _:protocol::machine::agenda::Event=<protocol::machine::agenda::Event>::outcome(v::<&str>(),v::<Result<String,String>>());}}
{fn f(){let _:protocol::machine::agenda::Event=<protocol::machine::agenda::Event>::set_back(v::<u64>());}}
{fn f(){let _:protocol::machine::agenda::Position=<protocol::machine::agenda::Position>::next(v::<protocol::machine::agenda::Position>());}}
{fn f(){let _:protocol::machine::entries::Entries=<protocol::machine::entries::EntryBlob>::entries(v::<&protocol::machine::entries::EntryBlob>());}}
{fn f(){let _:protocol::machine::entries::Entry=<protocol::machine::entries::Entry>::for_machine(v::<&protocol::machine::entries::Entry>(),v::<bool>());}}
{fn f(){let _:protocol::machine::entries::Entry=<protocol::machine::entries::Entry>::with_event(v::<&protocol::machine::agenda::Event>(),v::<u64>());}}
{fn f(){let _:protocol::machine::entries::EntryBlob=<protocol::machine::entries::EntryBlob>::from_bytes(v::<bytes::Bytes>());}}
{fn f(){let _:protocol::machine::entries::EntryBlob=<protocol::machine::entries::EntryBlobBuilder>::finish(v::<protocol::machine::entries::EntryBlobBuilder>());}}
{fn f(){let _:protocol::machine::entries::EntryBlobBuilder=<protocol::machine::entries::EntryBlobBuilder>::new();}}
{fn f(){let _:protocol::machine::entries::EntryBlobBuilder=<protocol::machine::entries::EntryBlobBuilder>::with_capacity(v::<usize>());}}
{fn f(){let _:protocol::machine::snapshot::Relabel=<protocol::machine::snapshot::Relabel>::new(v::<protocol::machine::LogId>());}}
{fn f(){let _:protocol::machine::snapshot::SnapshotParser=<protocol::machine::snapshot::SnapshotParser>::new(v::<&'static str>(),v::<protocol::machine::LogId>());}}
{fn f(){let _:protocol::machine::snapshot::SnapshotReader=<protocol::machine::snapshot::SnapshotReader>::new(v::<&str>(),v::<protocol::machine::LogId>(),v::<Box<(dyn std::io::Read+Send)>>());}}
{fn f(){let _:protocol::member::View=member::view::view_of(v::<&member::swim::Swim>());}}
{fn f(){let _:protocol::token::Token=<protocol::token::Token>::new(v::<&protocol::keys::ClusterKeys>(),v::<protocol::token::Role>(),v::<std::time::Duration>(),v::<&[String]>());}}
{fn f(){let _:protocol::wire::Authenticator=<protocol::wire::Authenticator>::new(v::<&protocol::keys::ClusterKeys>());}}
{fn f(){let _:protocol::wire::Authenticator=<raft::membership::node::Node>::authenticator(v::<&raft::membership::node::Node>());}}
{fn f(){let _:protocol::wire::Credentials=<protocol::wire::Credentials>::from_keys(v::<&protocol::keys::ClusterKeys>());}}
{fn f(){let _:protocol::wire::Credentials=<protocol::wire::Credentials>::from_token(v::<&protocol::token::Token>());}}
{fn f(){let _:protocol::wire::Credentials=<raft::membership::node::Node>::credentials(v::<&raft::membership::node::Node>());}}
{fn f(){let _:protocol::wire::Hello=<protocol::wire::Hello>::expecting(v::<protocol::wire::Hello>(),v::<u64>());}}
{fn f(){let _:protocol::wire::Hello=<protocol::wire::Hello>::new(v::<protocol::wire::Service>(),v::<u128>(),v::<u64>(),v::<u64>());}}
{fn f(){let _:protocol::wire::Hello=<raft::membership::node::Node>::hello(v::<&raft::membership::node::Node>(),v::<protocol::wire::Service>());}}
{fn f(){let _:protocol::wire::Hosts=<protocol::wire::Hosts>::open(v::<&std::path::Path>());}}
{fn f(){let _:protocol::wire::PublicKey=<protocol::wire::PublicKey>::of(v::<&protocol::keys::ClusterKey>());}}
{fn f(){let _:raft::backoff::Backoff=<raft::backoff::Backoff>::new(v::<std::time::Duration>(),v::<std::time::Duration>());}}
{fn f(){let _:raft::command::Command=<raft::command::Command>::into_comparison(v::<raft::command::Command>());}}
{fn f(){let _:raft::consensus::Config=<raft::consensus::Config>::new(v::<raft::consensus::NodeId>(),v::<u64>());}}
{fn f(){let _:raft::consensus::HardState=<raft::consensus::Raft>::hard_state(v::<&raft::consensus::Raft>());}}
{fn f(){let _:raft::consensus::HardState=<raft::wal::Wal>::hard_state(v::<&raft::wal::Wal>());}}
{fn f(){let _:raft::consensus::Index=<raft::command::Command>::quarantined(v::<&raft::command::Command>());}}
{fn f(){let _:raft::consensus::Index=<raft::consensus::Index>::next(v::<raft::consensus::Index>());}}
{fn f(){let _:raft::consensus::Index=<raft::consensus::Index>::prev(v::<raft::consensus::Index>());}}
{fn f(){let _:raft::consensus::Index=<raft::consensus::Raft>::commit_index(v::<&raft::consensus::Raft>());}}
{fn f(){let _:raft::consensus::Index=<raft::consensus::Raft>::first_index(v::<&raft::consensus::Raft>());}}
{fn f(){let _:raft::consensus::Index=<raft::consensus::Raft>::ready_index(v::<&raft::consensus::Raft>());}}
{fn f(){let _:raft::consensus::Index=<raft::pipeline::digest_commits::DigestCommits>::applied(v::<&raft::pipeline::digest_commits::DigestCommits>());}}
{fn f(){let _:raft::consensus::Index=<raft::session::SessionTable>::last_index(v::<&raft::session::SessionTable>());}}
{fn f(){let _:raft::consensus::Index=<raft::session::SessionTable>::skips_known_after(v::<&raft::session::SessionTable>());}}
{fn f(){let _:raft::consensus::Index=<raft::session::Sessions>::last_index(v::<&raft::session::Sessions>());}}
{fn f(){let _:raft::consensus::Index=<raft::wal::Wal>::compaction_index(v::<&raft::wal::Wal>(),v::<raft::consensus::Index>(),v::<u64>());}}
{fn f(){let _:raft::consensus::Index=<raft::wal::Wal>::first_index(v::<&raft::wal::Wal>());}}
{fn f(){let _:raft::consensus::LogId=<raft::consensus::LogId>::new(v::<raft::consensus::Term>(),v::<raft::consensus::Index>());}}
{fn f(){let _:raft::consensus::LogId=<raft::consensus::Raft>::last(v::<&raft::consensus::Raft>());}}
{fn f(){let _:raft::consensus::LogId=<raft::wal::Wal>::last(v::<&raft::wal::Wal>());}}
{fn f(){let _:raft::consensus::Raft=<raft::consensus::Raft>::new(v::<raft::consensus::Config>(),v::<raft::consensus::Restored>());}}
{fn f(){let _:raft::consensus::RoleName=<raft::consensus::Raft>::role(v::<&raft::consensus::Raft>());}}
{fn f(){let _:raft::consensus::Status=<raft::consensus::Raft>::status(v::<&raft::consensus::Raft>());}}
{fn f(){let _:raft::consensus::Term=<raft::consensus::Term>::next(v::<raft::consensus::Term>());}}
{fn f(){let _:raft::counters::Ticket=<raft::counters::Tickets>::issue(v::<&raft::counters::Tickets>());}}
{fn f(){let _:raft::membership::autopilot::Autopilot=<raft::membership::autopilot::Autopilot>::new(v::<raft::membership::autopilot::Policy>());}}
{fn f(){let _:raft::membership::autopilot::LeaveAnswer=<raft::membership::autopilot::Autopilot>::leave(v::<&mut raft::membership::autopilot::Autopilot>(),v::<raft::consensus::NodeId>(),v::<&raft::consensus::Status>(),v::<u64>());}}
{fn f(){let _:raft::membership::identity::Identity=<raft::membership::identity::DataDir>::identity(v::<&raft::membership::identity::DataDir>());}}
{fn f(){let _:raft::membership::node::Node=<raft::membership::node::Node>::new(v::<raft::membership::identity::DataDir>(),v::<&protocol::keys::ClusterKeys>(),v::<String>(),v::<String>(),v::<String>());}}
{fn f(){let _:raft::network::backlog::Backlog=<raft::network::backlog::Backlog>::new(v::<std::sync::Arc<std::sync::atomic::AtomicUsize>>());}}
{fn f(){let _:raft::network::connection_limits::ConnectionLimits=<raft::network::connection_limits::ConnectionLimits>::make();}}
{fn f(){let _:raft::network::connection_limits::SilentConnections=<raft::network::connection_limits::SilentConnections>::new(v::<usize>());}}
{fn f(){let _:raft::network::http::Connections=<raft::network::http::Connections>::new(v::<tokio::sync::watch::Receiver<bool>>());}}
{fn f(){let _:raft::network::http::Connections=<raft::network::http::Connections>::with_head_timeout(v::<raft::network::http::Connections>(),v::<std::time::Duration>());}}
{fn f(){let _:raft::network::inbound::Admitted=<raft::network::inbound::Inbound>::admit(v::<&raft::network::inbound::Inbound>(),v::<raft::consensus::NodeId>());}}
{fn f(){let _:raft::network::leaving::LeaveRequest=<raft::network::leaving::Leaving>::request(v::<&std::sync::Arc<raft::network::leaving::Leaving>>());}}
{fn f(){let _:raft::network::peers::Peers=<raft::network::peers::Peers>::new(v::<std::sync::Arc<raft::membership::node::Node>>(),v(),v::<std::sync::Arc<raft::counters::Metrics>>());}}
{fn f(){let _:raft::pipeline::digest_commits::CommitsStatus=<raft::pipeline::digest_commits::DigestCommits>::status(v::<&raft::pipeline::digest_commits::DigestCommits>());}}
{fn f(){let _:raft::pipeline::digest_commits::DigestCommits=<raft::pipeline::digest_commits::DigestCommits>::new(v::<raft::consensus::Index>(),v::<Option<raft::session::SessionTable>>());}}
{fn f(){let _:raft::pipeline::digest_commits::DigestCommits=<raft::pipeline::digest_commits::DigestCommits>::with_compare_interval(v::<raft::pipeline::digest_commits::DigestCommits>(),v::<Option<u64>>());}}
{fn f(){let _:raft::pipeline::digest_commits::DigestCommits=<raft::pipeline::digest_commits::DigestCommits>::with_known_level(v::<raft::pipeline::digest_commits::DigestCommits>(),v::<protocol::level::Level>());}}
{fn f(){let _:raft::pipeline::digest_commits::DigestCommits=<raft::pipeline::digest_commits::DigestCommits>::with_machine_timeout(v::<raft::pipeline::digest_commits::DigestCommits>(),v::<u64>());}}
{fn f(){let _:raft::pipeline::digest_commits::Read=<raft::pipeline::digest_commits::Read>::new(v::<bytes::Bytes>(),v::<u64>(),v::<raft::network::backlog::Backlog>(),v::<raft::pipeline::Reply<raft::pipeline::QueryOutcome>>());}}
{fn f(){let _:raft::pipeline::digest_entries::DigestEntries=<raft::pipeline::digest_entries::DigestEntries>::after_time(v::<raft::pipeline::digest_entries::DigestEntries>(),v::<u64>());}}
{fn f(){let _:raft::pipeline::digest_entries::DigestEntries=<raft::pipeline::digest_entries::DigestEntries>::new(v::<raft::consensus::Raft>(),v::<&[raft::consensus::Entry]>(),v::<raft::pipeline::digest_commits::DigestCommits>(),v::<raft::membership::autopilot::Autopilot>());}}
{fn f(){let _:raft::pipeline::digest_entries::DigestEntries=<raft::pipeline::digest_entries::DigestEntries>::with_tick_ms(v::<raft::pipeline::digest_entries::DigestEntries>(),v::<u64>());}}
{fn f(){let _:raft::pipeline::digest_entries::EntriesActions=<raft::pipeline::digest_entries::DigestEntries>::digest_commits(v::<&mut raft::pipeline::digest_entries::DigestEntries>(),v::<&mut Vec<raft::pipeline::digest_commits::CommitsEvent>>());}}
{fn f(){let _:raft::pipeline::digest_entries::EntriesActions=<raft::pipeline::digest_entries::DigestEntries>::digest_commits_in_bulk(v::<&mut raft::pipeline::digest_entries::DigestEntries>(),v::<&mut Vec<raft::pipeline::digest_commits::CommitsEvent>>());}}
{fn f(){let _:raft::pipeline::digest_entries::EntriesActions=<raft::pipeline::digest_entries::DigestEntries>::handle(v::<&mut raft::pipeline::digest_entries::DigestEntries>(),v::<&mut Vec<raft::pipeline::digest_entries::EntriesEvent>>(),v::<u64>());}}
{fn f(){let _:raft::pipeline::digest_entries::EntriesActions=<raft::pipeline::digest_entries::DigestEntries>::handle_at(v::<&mut raft::pipeline::digest_entries::DigestEntries>(),v::<&mut Vec<raft::pipeline::digest_entries::EntriesEvent>>(),v::<u64>(),v::<u64>());}}
{fn f(){let _:raft::session::SessionTable=<raft::session::Sessions>::session_table(v::<&raft::session::Sessions>());}}
{fn f(){let _:raft::session::Sessions=<raft::session::Sessions>::after(v::<raft::consensus::Index>());}}
{fn f(){let _:raft::session::Sessions=<raft::session::Sessions>::from_table(v::<raft::session::SessionTable>());}}
{fn f(){let _:raft::session::Verdict=<raft::session::Sessions>::fold(v::<&mut raft::session::Sessions>(),v::<raft::consensus::Index>(),v::<&raft::command::Command>());}}
{fn f(){let _:raft::snapshots::local::LocalSnapshots=<raft::snapshots::local::LocalSnapshots>::new(v::<raft::snapshots::storage::Store>(),v());}}
{fn f(){let _:raft::snapshots::rate_limiter::RateLimiter=<raft::snapshots::rate_limiter::RateLimiter>::new(v::<Option<u64>>());}}
{fn f(){let _:raft::snapshots::storage::Store=<raft::snapshots::storage::Store>::with_seed(v::<raft::snapshots::storage::Store>(),v::<u64>());}}
{fn f(){let _:raft::snapshots::transfer::Receiver=<raft::snapshots::transfer::Receiver>::new(v::<raft::snapshots::local::LocalSnapshots>(),v::<std::sync::Arc<raft::membership::node::Node>>(),v(),v::<std::sync::Arc<raft::counters::Metrics>>());}}
{fn f(){let _:raft::snapshots::transfer::Senders=<raft::snapshots::transfer::Senders>::new(v::<raft::snapshots::transfer::SendersContext>());}}
{fn f(){let _:raft::wal::Worker=<raft::wal::Worker>::new(v::<raft::wal::Wal>(),v::<Box<(dyn std::ops::FnMut(raft::wal::WalEvent)+Send)>>());}}
{fn f(){let _:raft_client::Client=<raft_client::Client>::new(v::<raft_client::Options>());}}
{fn f(){let _:raft_client::Client=<raft_client::Client>::repeating(v::<&raft_client::Client>(),v::<protocol::client::CommandId>());}}
{fn f(){let _:raft_client::Options=<raft_client::Options>::new(v::<Vec<protocol::wire::Endpoint>>());}}
{fn f(){let _:raft_client::bench::ClusterClient=<raft_client::bench::Cluster>::client(v::<&raft_client::bench::Cluster>(),v::<usize>());}}
{fn f(){let _:raft_client::bench::Data=<raft_client::bench::Data>::new(v::<&raft_client::bench::Workload>());}}
{fn f(){let _:replica::Notices=<replica::Replica>::notices(v::<&replica::Replica>());}}
{fn f(){let _:serde_json::Value=<protocol::client::CommittedEntry>::to_json(v::<&protocol::client::CommittedEntry>());}}
{fn f(){let _:serde_json::Value=<protocol::client::LeaderHint>::to_json(v::<&protocol::client::LeaderHint>());}}
{fn f(){let _:serde_json::Value=<protocol::client::NodeStatus>::to_json(v::<&protocol::client::NodeStatus>());}}
{fn f(){let _:serde_json::Value=<protocol::kv::list::List>::to_json(v::<&protocol::kv::list::List>());}}
{fn f(){let _:serde_json::Value=<raft_client::bench::Report>::json(v::<&raft_client::bench::Report>());}}
{fn f(){let _:serde_json::Value=protocol::kv::json::with_bytes(v::<serde_json::Value>(),v::<&str>(),v::<Option<&[u8]>>());}}
{fn f(){let _:state_machine::attachment::AttachmentFile=<state_machine::attachment::AttachmentFile>::new(v::<&std::path::Path>());}}
{fn f(){let _:state_machine::kv::MemoryEngine=<state_machine::kv::MemoryEngine>::new();}}
{fn f(){let _:state_machine::register::Register=<state_machine::register::Register>::new();}}
{fn f(){let _:std::collections::BTreeSet<raft::consensus::NodeId>=<raft::consensus::Membership>::members(v::<&raft::consensus::Membership>());}}
{fn f(){let _:std::io::Result<()>=protocol::wire::net::limit_unacknowledged(v::<&protocol::wire::net::TcpStream>(),v::<u32>());}}
{fn f(){let _:std::io::Result<()>=protocol::wire::net::prepare(v::<&protocol::wire::net::TcpStream>());}}
{fn f(){let _:std::io::Result<()>=protocol::wire::net::write_at_once(v::<protocol::wire::net::TcpStream>(),v::<&[u8]>());}}
{fn f(){let _:std::io::Result<Option<std::path::PathBuf>>=raft::membership::start_over::move_aside(v::<&std::path::Path>());}}
{fn f(){let _:std::io::Result<String>=protocol::text_file::read(v::<&std::path::Path>(),v::<u64>());}}
{fn f(){let _:std::io::Result<Vec<u8>>=<protocol::machine::snapshot::SnapshotReader>::next_piece(v::<&mut protocol::machine::snapshot::SnapshotReader>(),v::<usize>());}}
{fn f(){let _:std::io::Result<Vec<u8>>=protocol::text_file::read_bytes(v::<&std::path::Path>(),v::<u64>());}}
{fn f(){let _:std::io::Result<raft::wal::Writer>=<raft::wal::Writer>::spawn(v::<raft::wal::Wal>(),v::<Box<(dyn std::ops::FnMut(raft::wal::WalEvent)+Send)>>());}}
{fn f(){let _:std::io::Result<state_machine::bindings::socket::SocketLauncher>=<state_machine::bindings::socket::SocketLauncher>::listen(v::<&std::path::Path>(),v::<Option<state_machine::bindings::process::CommandLine>>(),v::<std::time::Duration>());}}
{fn f(){let _:std::iter::FilterMap<std::iter::Cloned<std::slice::Iter<'_,i32>>,fn(i32)->Option<protocol::etcd::messages::Filter>>=<protocol::etcd::messages::WatchCreateRequest>::filters(v::<&protocol::etcd::messages::WatchCreateRequest>());}}
{fn f(){let _:std::net::IpAddr=<raft::membership::peer_list::PeerList>::bind(v::<&raft::membership::peer_list::PeerList>());}}
{fn f(){let _:std::net::SocketAddr=protocol::wire::net::on_loopback(v::<std::net::SocketAddr>());}}
{fn f(){let _:std::path::PathBuf=<raft::membership::identity::DataDir>::snapshots(v::<&raft::membership::identity::DataDir>());}}
{fn f(){let _:std::path::PathBuf=<raft::membership::identity::DataDir>::wal(v::<&raft::membership::identity::DataDir>());}}
{fn f(){let _:std::path::PathBuf=<raft::membership::peer_list::PeerList>::key_file(v::<&raft::membership::peer_list::PeerList>());}}
{fn f(){let _:std::path::PathBuf=protocol::machine::versions::socket_beside(v::<&std::path::Path>());}}
{fn f(){let _:std::process::ExitCode=member::main();}}
{fn f(){let _:std::process::ExitCode=raft::main();}}
{fn f(){let _:std::process::ExitCode=raft_client::command::main(v::<&[std::ffi::OsString]>());}}
{fn f(){let _:std::process::ExitCode=state_machine::main();}}
{fn f(){let _:std::time::Duration=<protocol::client::batch::Call>::timeout(v::<&protocol::client::batch::Call>());}}
{fn f(){let _:std::time::Duration=<protocol::token::Token>::time_left(v::<&protocol::token::Token>());}}
{fn f(){let _:std::time::Duration=<protocol::token::Token>::time_since_expiry(v::<&protocol::token::Token>());}}
{fn f(){let _:std::time::Duration=<raft::backoff::Backoff>::next(v::<&mut raft::backoff::Backoff>());}}
{fn f(){let _:std::time::Duration=<raft::counters::Metrics>::log_stalled(v::<&raft::counters::Metrics>());}}
{fn f(){let _:tokio::sync::watch::Receiver<()>=<raft::membership::node::Node>::key_removals(v::<&raft::membership::node::Node>());}}
{fn f(){let _:tokio::sync::watch::Receiver<raft::network::peers::Routes>=<raft::network::peers::Peers>::routes(v::<&raft::network::peers::Peers>());}}
{fn f(){let _:u128=<raft::snapshots::storage::SnapshotReader>::cluster(v::<&raft::snapshots::storage::SnapshotReader>());}}
{fn f(){let _:u128=<raft::snapshots::storage::SnapshotReader>::origin(v::<&raft::snapshots::storage::SnapshotReader>());}}
{fn f(){let _:u16=<protocol::kv::table::Command>::level(v::<&protocol::kv::table::Command>());}}
{fn f(){let _:u32=member::swim::settings::retransmits(v::<usize>());}}
{fn f(){let _:u32=raft::session::checksum(v::<&[u8]>());}}
{fn f(){let _:u64=<member::swim::Settings>::suspicion_max_ms(v::<&member::swim::Settings>(),v::<usize>());}}
{fn f(){let _:u64=<member::swim::Settings>::suspicion_min_ms(v::<&member::swim::Settings>(),v::<usize>());}}
{fn f(){let _:u64=<member::swim::Swim>::next_tick_ms(v::<&member::swim::Swim>());}}
{fn f(){let _:u64=<member::swim::Swim>::view_version(v::<&member::swim::Swim>());}}
{fn f(){let _:u64=<protocol::client::overview::Second>::mean_us(v::<&protocol::client::overview::Second>());}}
{fn f(){let _:u64=<raft::command::Command>::asked_ttl_ms(v::<&raft::command::Command>());}}
{fn f(){let _:u64=<raft::command::Command>::time_ms_of(v::<&[u8]>());}}
{fn f(){let _:u64=<raft::session::SessionTable>::time_ms(v::<&raft::session::SessionTable>());}}
{fn f(){let _:u64=<raft::snapshots::storage::IncomingSnapshot>::offset(v::<&raft::snapshots::storage::IncomingSnapshot>());}}
{fn f(){let _:u64=<raft::wal::Wal>::bytes_after(v::<&raft::wal::Wal>(),v::<raft::consensus::Index>());}}
{fn f(){let _:u64=<raft::wal::Wal>::disk_bytes(v::<&raft::wal::Wal>());}}
{fn f(){let _:u64=<raft_client::bench::Report>::error_count(v::<&raft_client::bench::Report>());}}
{fn f(){let _:u64=<state_machine::host::PinnedSnapshot>::id(v::<&state_machine::host::PinnedSnapshot>());}}
{fn f(){let _:u64=protocol::wall_clock_ms();}}
{fn f(){let _:u64=raft::process::tasks::token(v::<raft::pipeline::digest_entries::FetchFor>());}}
{fn f(){let _:u64=raft::session::granted_ttl_ms(v::<u64>());}}
{fn f(){let _:u64=raft::session::public_session_id(v::<u64>());}}
{fn f(){let _:u64=raft::session::session_id(v::<u64>(),v::<raft::consensus::Index>());}}
{fn f(){let _:u8=<member::daemon::DaemonError>::exit_code(v::<&member::daemon::DaemonError>());}}
{fn f(){let _:u8=<raft::process::RunError>::exit_code(v::<&raft::process::RunError>());}}
{fn f(){let _:u8=<replica::ReplicaError>::exit_code(v::<&replica::ReplicaError>());}}
{fn f(){let _:u8=<state_machine::daemon::DaemonError>::exit_code(v::<&state_machine::daemon::DaemonError>());}}
{fn f(){let _:usize=<member::codec::Codec>::max_body_bytes(v::<&member::codec::Codec>());}}
{fn f(){let _:usize=<protocol::machine::entries::EntryBlob>::len_bytes(v::<&protocol::machine::entries::EntryBlob>());}}
{fn f(){let _:usize=<protocol::machine::entries::EntryBlobBuilder>::entries(v::<&protocol::machine::entries::EntryBlobBuilder>());}}
{fn f(){let _:usize=<protocol::machine::entries::EntryBlobBuilder>::len_bytes(v::<&protocol::machine::entries::EntryBlobBuilder>());}}
{fn f(){let _:usize=<raft::consensus::Entry>::weight_bytes(v::<&raft::consensus::Entry>());}}
{fn f(){let _:usize=<raft::counters::Tickets>::outstanding(v::<&raft::counters::Tickets>());}}
{fn f(){let _:usize=<raft::pipeline::digest_commits::Reads>::waiting(v::<&raft::pipeline::digest_commits::Reads>());}}
{fn f(){let _:usize=<raft::session::SessionTable>::sessions(v::<&raft::session::SessionTable>());}}
{fn f(){let _:usize=<raft::wal::Wal>::segments(v::<&raft::wal::Wal>());}}
{fn f(){let _:usize=<raft_client::bench::Workload>::connections(v::<&raft_client::bench::Workload>());}}
{fn f(){let _:usize=raft::network::connection_limits::for_health_checks(v::<usize>());}}
{fn f(){let _=member::codec::Codec{cluster:v::<Option<u128>>(),keys:v::<member::key::KeyRing>()};}}
{fn f(){let _=member::codec::DatagramError::Checksum;}}
{fn f(){let _=member::codec::DatagramError::ForeignCluster(v::<u128>());}}
{fn f(){let _=member::codec::DatagramError::Key;}}
{fn f(){let _=member::codec::DatagramError::NotGossip;}}
{fn f(){let _=member::codec::DatagramError::Oversized;}}
{fn f(){let _=member::codec::DatagramError::Plain;}}
{fn f(){let _=member::codec::DatagramError::Version(v::<u8>());}}
{fn f(){let _=member::daemon::DaemonError::Advertise{host:v::<String>(),reason:v::<String>()};}}
{fn f(){let _=member::daemon::DaemonError::Bind(v());}}
{fn f(){let _=member::daemon::DaemonError::ReadyFile{path:v::<std::path::PathBuf>(),source:v::<std::io::Error>()};}}
{fn f(){let _=member::daemon::DaemonError::Shortage(v::<String>());}}
{fn f(){let _=member::daemon::DaemonError::Socket(v::<std::io::Error>());}}
{fn f(){let _=member::daemon::DaemonError::Store(v::<member::store::StoreError>());}}
{fn f(){let _=member::daemon::DaemonError::System{what:v::<&'static str>(),source:v::<std::io::Error>()};}}
{fn f(){let _=member::key::KeyId(v::<[u8;4]>());}}
{fn f(){let _=member::settings::Config{data_dir:v::<std::path::PathBuf>(),name:v::<Option<String>>(),bind:v::<std::net::IpAddr>(),advertise:v::<String>(),gossip_port:v::<u16>(),introducer_port:v::<Option<u16>>(),rpc_port:v::<Option<u16>>(),seeds:v::<Vec<member::seeds::Seed>>(),ready_file:v::<Option<std::path::PathBuf>>(),key_file:v::<protocol::keys::KeyFile>(),settings:v::<member::swim::Settings>()};}}
{fn f(){let _=member::store::Saved{id:v::<member::swim::MemberId>(),reserved:v::<member::swim::Incarnation>(),tags:v::<protocol::member::Tags>()};}}
{fn f(){let _=member::store::StoreError::Damaged{path:v::<std::path::PathBuf>(),reason:v::<String>()};}}
{fn f(){let _=member::store::StoreError::Locked{path:v::<std::path::PathBuf>()};}}
{fn f(){let _=member::store::StoreError::Unusable{path:v::<std::path::PathBuf>(),source:v::<std::io::Error>()};}}
{fn f(){let _=member::swim::Datagram{to:v::<std::net::SocketAddr>(),bytes:v::<Vec<u8>>()};}}
{fn f(){let _=member::swim::DropReason::Datagram(v::<member::codec::DatagramError>());}}
{fn f(){let _=member::swim::DropReason::Malformed(v::<member::swim::MalformedBody>());}}
{fn f(){let _=member::swim::Event::Dropped{from:v::<std::net::SocketAddr>(),reason:v::<member::swim::DropReason>()};}}
{fn f(){let _=member::swim::Event::IdConflict{address:v::<std::net::SocketAddr>()};}}
{fn f(){let _=member::swim::Event::Refuted{claim:v::<protocol::member::State>(),incarnation:v::<member::swim::Incarnation>()};}}
{fn f(){let _=member::swim::Event::StateChanged{id:v::<member::swim::MemberId>(),name:v::<String>(),node:v::<Option<u64>>(),address:v::<std::net::SocketAddr>(),before:v::<Option<protocol::member::State>>(),after:v::<protocol::member::State>(),incarnation:v::<member::swim::Incarnation>()};}}
{fn f(){let _=member::swim::Event::TableFull{id:v::<member::swim::MemberId>()};}}
{fn f(){let _=member::swim::Event::WasPaused{away_ms:v::<u64>()};}}
{fn f(){let _=member::swim::Incarnation(v::<u64>());}}
{fn f(){let _=member::swim::MalformedBody::Incarnation;}}
{fn f(){let _=member::swim::MalformedBody::Incomplete;}}
{fn f(){let _=member::swim::MalformedBody::Profile;}}
{fn f(){let _=member::swim::MalformedBody::Undecodable;}}
{fn f(){let _=member::swim::MalformedBody::ZeroId;}}
{fn f(){let _=member::swim::MemberId(v::<u64>());}}
{fn f(){let _=member::swim::Output{send:v::<Vec<member::swim::Datagram>>(),try_seeds:v::<bool>(),events:v::<Vec<member::swim::Event>>()};}}
{fn f(){let _=member::swim::Profile{name:v::<String>(),address:v::<std::net::SocketAddr>(),tags:v::<protocol::member::Tags>()};}}
{fn f(){let _=member::swim::Settings{probe_interval_ms:v::<u64>(),probe_timeout_ms:v::<u64>(),suspicion_multiplier:v::<u32>(),health_max:v::<u32>(),rejoin_interval_ms:v::<u64>()};}}
{fn f(){let _=member::swim::Start{id:v::<member::swim::MemberId>(),incarnation:v::<member::swim::Incarnation>(),profile:v::<member::swim::Profile>(),keys:v::<member::key::KeyRing>(),settings:v::<member::swim::Settings>(),seed:v::<[u8;32]>(),now_ms:v::<u64>()};}}
{fn f(){let _=member::swim::Status{state:v::<protocol::member::State>(),incarnation:v::<member::swim::Incarnation>()};}}
{fn f(){let _=member::swim::message::Envelope{from:v::<member::swim::MemberId>(),to:v::<Option<member::swim::MemberId>>(),message:v::<member::swim::message::Message>()};}}
{fn f(){let _=member::swim::message::Message::Ack{seq:v::<u64>()};}}
{fn f(){let _=member::swim::message::Message::Gossip;}}
{fn f(){let _=member::swim::message::Message::Join;}}
{fn f(){let _=member::swim::message::Message::Nack{seq:v::<u64>()};}}
{fn f(){let _=member::swim::message::Message::PingReq{seq:v::<u64>(),target:v::<member::swim::MemberId>()};}}
{fn f(){let _=member::swim::message::Message::Ping{seq:v::<u64>()};}}
{fn f(){let _=member::swim::message::Message::SyncRequest{digest:v::<u64>()};}}
{fn f(){let _=member::swim::message::Message::Sync{reply:v::<bool>()};}}
{fn f(){let _=member::swim::message::Message::Welcome;}}
{fn f(){let _=member::swim::message::Update{id:v::<member::swim::MemberId>(),status:v::<member::swim::Status>(),accuser:v::<Option<member::swim::MemberId>>(),profile:v::<Option<(member::swim::Incarnation,member::swim::Profile,)>>()};}}
{fn f(){let _=protocol::client::Answer{read_index:v::<u64>(),outcome:v::<protocol::client::Outcome>()};}}
{fn f(){let _=protocol::client::ChangeSession{session:v::<u64>(),change:v::<protocol::client::SessionChange>(),forward:v::<bool>()};}}
{fn f(){let _=protocol::client::ClientServiceRequest::ChangeSession{request:v::<protocol::client::ChangeSession>()};}}
{fn f(){let _=protocol::client::ClientServiceRequest::Introduce{caller:v::<String>()};}}
{fn f(){let _=protocol::client::ClientServiceRequest::Join{};}}
{fn f(){let _=protocol::client::ClientServiceRequest::LogFilter{filter:v::<Option<String>>()};}}
{fn f(){let _=protocol::client::ClientServiceRequest::Members{};}}
{fn f(){let _=protocol::client::ClientServiceRequest::OpenSession{request:v::<protocol::client::OpenSession>()};}}
{fn f(){let _=protocol::client::ClientServiceRequest::Operate{request:v::<protocol::client::operation::Operate>()};}}
{fn f(){let _=protocol::client::ClientServiceRequest::Query{request:v::<protocol::client::Query>()};}}
{fn f(){let _=protocol::client::ClientServiceRequest::SetKeys{keys:v::<String>()};}}
{fn f(){let _=protocol::client::ClientServiceRequest::Status{};}}
{fn f(){let _=protocol::client::ClientServiceRequest::Submit{request:v::<protocol::client::Submit>()};}}
{fn f(){let _=protocol::client::ClientServiceRequest::Watch{request:v::<protocol::client::Watch>()};}}
{fn f(){let _=protocol::client::ClientServiceResponse::ChangeSession(v::<Result<(),protocol::client::SubmitError>>());}}
{fn f(){let _=protocol::client::ClientServiceResponse::Introduce(v::<Result<protocol::client::introduction::Introduction,protocol::token::Denied>>());}}
{fn f(){let _=protocol::client::ClientServiceResponse::Join(v::<Result<protocol::client::JoinResponse,protocol::token::Denied>>());}}
{fn f(){let _=protocol::client::ClientServiceResponse::LogFilter(v::<Result<protocol::client::LogFilter,String>>());}}
{fn f(){let _=protocol::client::ClientServiceResponse::Members(v::<Vec<protocol::client::MemberStatus>>());}}
{fn f(){let _=protocol::client::ClientServiceResponse::OpenSession(v::<Result<protocol::client::SessionOpened,protocol::client::SubmitError>>());}}
{fn f(){let _=protocol::client::ClientServiceResponse::Operate(v::<Result<protocol::client::operation::OperationOutcome,protocol::client::operation::OperationError>>());}}
{fn f(){let _=protocol::client::ClientServiceResponse::Query(v::<Result<protocol::client::Answer,protocol::client::QueryError>>());}}
{fn f(){let _=protocol::client::ClientServiceResponse::SetKeys(v::<Result<(),String>>());}}
{fn f(){let _=protocol::client::ClientServiceResponse::Status(v::<protocol::client::NodeStatus>());}}
{fn f(){let _=protocol::client::ClientServiceResponse::Submit(v::<Result<protocol::client::Submitted,protocol::client::SubmitError>>());}}
{fn f(){let _=protocol::client::ClientServiceResponse::Watch(v::<Result<protocol::client::WatchResponse,protocol::client::WatchError>>());}}
{fn f(){let _=protocol::client::CommandId{session:v::<u64>(),sequence:v::<u64>()};}}
{fn f(){let _=protocol::client::CommittedEntry{index:v::<u64>(),term:v::<u64>(),kind:v::<protocol::client::EntryKind>(),time_ms:v::<u64>(),session:v::<u64>(),sequence:v::<u64>(),command:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::client::EntryKind::CloseSession;}}
{fn f(){let _=protocol::client::EntryKind::Command;}}
{fn f(){let _=protocol::client::EntryKind::Machine;}}
{fn f(){let _=protocol::client::EntryKind::Membership;}}
{fn f(){let _=protocol::client::EntryKind::Noop;}}
{fn f(){let _=protocol::client::EntryKind::OpenSession;}}
{fn f(){let _=protocol::client::EntryKind::Quarantine;}}
{fn f(){let _=protocol::client::EntryKind::RenewSession;}}
{fn f(){let _=protocol::client::EntryKind::Unknown;}}
{fn f(){let _=protocol::client::JoinResponse{keys:v::<String>(),seeds:v::<Vec<String>>()};}}
{fn f(){let _=protocol::client::LeaderHint{node:v::<u64>(),address:v::<String>()};}}
{fn f(){let _=protocol::client::LogFilter{node:v::<String>(),filter:v::<String>()};}}
{fn f(){let _=protocol::client::MemberStatus{name:v::<String>(),id:v::<String>(),state:v::<String>(),configured:v::<String>(),raft_address:v::<String>(),gossip_address:v::<String>(),http_address:v::<String>()};}}
{fn f(){let _=protocol::client::NodeStatus{name:v::<String>(),id:v::<String>(),cluster:v::<Option<String>>(),role:v::<String>(),pid:v::<u32>(),boot:v::<u64>(),term:v::<u64>(),leader:v::<Option<protocol::client::LeaderHint>>(),commit_index:v::<u64>(),applied_index:v::<u64>(),last_index:v::<u64>(),voters:v::<Vec<String>>(),outgoing:v::<Vec<String>>(),learners:v::<Vec<String>>(),membership_committed:v::<bool>(),state_machine:v::<String>(),highest_applied_index:v::<u64>(),poison_index:v::<u64>(),machine_type:v::<String>(),member:v::<String>(),fsync:v::<bool>(),version:v::<String>(),http_address:v::<String>(),first_index:v::<u64>(),snapshot_index:v::<u64>(),snapshot_bytes:v::<u64>(),log_bytes:v::<u64>()};}}
{fn f(){let _=protocol::client::OpenSession{forward:v::<bool>(),ttl_ms:v::<u64>()};}}
{fn f(){let _=protocol::client::Outcome::AlreadyApplied;}}
{fn f(){let _=protocol::client::Outcome::Done(v::<bytes::Bytes>());}}
{fn f(){let _=protocol::client::Outcome::Refused(v::<bytes::Bytes>());}}
{fn f(){let _=protocol::client::QueryError::Busy;}}
{fn f(){let _=protocol::client::QueryError::MachineFails{reason:v::<String>()};}}
{fn f(){let _=protocol::client::QueryError::NotLeader{hint:v::<Option<protocol::client::LeaderHint>>()};}}
{fn f(){let _=protocol::client::QueryError::Refused{reason:v::<String>()};}}
{fn f(){let _=protocol::client::QueryError::TooLarge{bytes:v::<u64>(),limit:v::<u64>()};}}
{fn f(){let _=protocol::client::QueryError::Unavailable{reason:v::<String>()};}}
{fn f(){let _=protocol::client::Query{query:v::<bytes::Bytes>(),after_index:v::<u64>(),forward:v::<bool>(),for_kv:v::<bool>()};}}
{fn f(){let _=protocol::client::SessionChange::Close;}}
{fn f(){let _=protocol::client::SessionChange::Renew;}}
{fn f(){let _=protocol::client::SessionOpened{session:v::<u64>(),ttl_ms:v::<u64>()};}}
{fn f(){let _=protocol::client::SubmitError::AlreadyAcknowledged{sequence:v::<u64>()};}}
{fn f(){let _=protocol::client::SubmitError::Busy;}}
{fn f(){let _=protocol::client::SubmitError::CommittedNotApplied{index:v::<u64>(),reason:v::<String>(),is_stuck:v::<bool>()};}}
{fn f(){let _=protocol::client::SubmitError::Denied(v::<protocol::token::Denied>());}}
{fn f(){let _=protocol::client::SubmitError::NotLeader{hint:v::<Option<protocol::client::LeaderHint>>()};}}
{fn f(){let _=protocol::client::SubmitError::OutsideWindow{sequence:v::<u64>()};}}
{fn f(){let _=protocol::client::SubmitError::Refused{reason:v::<String>()};}}
{fn f(){let _=protocol::client::SubmitError::SessionExpired{session:v::<u64>()};}}
{fn f(){let _=protocol::client::SubmitError::TooLarge{bytes:v::<u64>(),limit:v::<u64>()};}}
{fn f(){let _=protocol::client::SubmitError::Unknown{reason:v::<String>()};}}
{fn f(){let _=protocol::client::Submitted{index:v::<u64>(),outcome:v::<protocol::client::Outcome>()};}}
{fn f(){let _=protocol::client::Submit{session:v::<u64>(),sequence:v::<u64>(),acked_below:v::<u64>(),command:v::<bytes::Bytes>(),forward:v::<bool>(),for_kv:v::<bool>()};}}
{fn f(){let _=protocol::client::WatchError::Compacted{first:v::<u64>()};}}
{fn f(){let _=protocol::client::WatchError::Unavailable{reason:v::<String>()};}}
{fn f(){let _=protocol::client::WatchResponse{entries:v::<Vec<protocol::client::CommittedEntry>>(),next:v::<u64>()};}}
{fn f(){let _=protocol::client::Watch{from:v::<u64>()};}}
{fn f(){let _=protocol::client::backups::BackupNote{outcome:v::<Result<String,String>>(),every_s:v::<Option<u64>>()};}}
{fn f(){let _=protocol::client::backups::Backups{good:v::<Option<(u64,String,)>>(),failed:v::<Option<(u64,String,)>>(),every_s:v::<Option<u64>>()};}}
{fn f(){let _=protocol::client::batch::Call::Client{id:v::<u64>(),timeout_ms:v::<u32>(),request:v::<protocol::client::ClientServiceRequest>()};}}
{fn f(){let _=protocol::client::batch::Call::RecentQuery{id:v::<u64>(),timeout_ms:v::<u32>(),request:v::<protocol::client::recent::RecentQuery>()};}}
{fn f(){let _=protocol::client::batch::Reply::Client{id:v::<u64>(),response:v::<protocol::client::ClientServiceResponse>()};}}
{fn f(){let _=protocol::client::batch::Reply::RecentQuery{id:v::<u64>(),response:v::<Result<protocol::client::recent::RecentAnswer,protocol::client::QueryError>>()};}}
{fn f(){let _=protocol::client::decisions::Decision{number:v::<u64>(),at_ms:v::<u64>(),term:v::<u64>(),what:v::<protocol::client::decisions::What>()};}}
{fn f(){let _=protocol::client::decisions::What::DiskStalled;}}
{fn f(){let _=protocol::client::decisions::What::Failed{reason:v::<String>()};}}
{fn f(){let _=protocol::client::decisions::What::HandsOver{leader:v::<String>()};}}
{fn f(){let _=protocol::client::decisions::What::LeaderLost{leader:v::<String>(),has_closed:v::<bool>()};}}
{fn f(){let _=protocol::client::decisions::What::MachineFails{reason:v::<String>()};}}
{fn f(){let _=protocol::client::decisions::What::MachineWorks;}}
{fn f(){let _=protocol::client::decisions::What::NewLeader{leader:v::<String>(),without_leader_ms:v::<Option<u64>>()};}}
{fn f(){let _=protocol::client::decisions::What::NotReady{reason:v::<String>()};}}
{fn f(){let _=protocol::client::decisions::What::OfALaterRelease;}}
{fn f(){let _=protocol::client::decisions::What::Operation{client:v::<String>(),operation:v::<String>()};}}
{fn f(){let _=protocol::client::decisions::What::Paused{ms:v::<u64>()};}}
{fn f(){let _=protocol::client::decisions::What::Ready;}}
{fn f(){let _=protocol::client::decisions::What::Resigned{reason:v::<String>()};}}
{fn f(){let _=protocol::client::decisions::What::Started;}}
{fn f(){let _=protocol::client::decisions::What::Stopping;}}
{fn f(){let _=protocol::client::effects::EffectsAnswer{status:v::<protocol::client::effects::EffectsStatus>(),effects:v::<Vec<protocol::client::effects::WaitingEffect>>()};}}
{fn f(){let _=protocol::client::effects::EffectsRequest::Drop(v::<String>());}}
{fn f(){let _=protocol::client::effects::EffectsRequest::List;}}
{fn f(){let _=protocol::client::effects::EffectsRequest::Resume;}}
{fn f(){let _=protocol::client::effects::EffectsRequest::Retry(v::<Option<String>>());}}
{fn f(){let _=protocol::client::effects::EffectsStatus{waiting:v::<u64>(),is_held:v::<bool>(),warnings:v::<Vec<String>>()};}}
{fn f(){let _=protocol::client::effects::WaitingEffect{summary:v::<protocol::machine::agenda::Summary>(),age_ms:v::<u64>(),attempts:v::<u32>(),next_in_ms:v::<Option<u64>>(),error:v::<Option<String>>()};}}
{fn f(){let _=protocol::client::health::Comparison{index:v::<u64>(),copies:v::<Vec<(String,Option<u64>,)>>(),majority:v::<Option<u64>>(),problem:v::<Option<String>>()};}}
{fn f(){let _=protocol::client::health::HealthServiceRequest::Health{};}}
{fn f(){let _=protocol::client::health::HealthServiceRequest::NodeStatus{};}}
{fn f(){let _=protocol::client::health::HealthServiceResponse::Health(v::<protocol::client::health::Health>());}}
{fn f(){let _=protocol::client::health::HealthServiceResponse::NodeStatus(v::<protocol::client::NodeStatus>());}}
{fn f(){let _=protocol::client::health::Health{failure:v::<Option<String>>(),working_voters:v::<usize>(),missing_voters:v::<Vec<String>>(),warnings:v::<Vec<String>>()};}}
{fn f(){let _=protocol::client::health::MonitorServiceRequest::Compare{};}}
{fn f(){let _=protocol::client::health::MonitorServiceRequest::EffectsStatus{};}}
{fn f(){let _=protocol::client::health::MonitorServiceRequest::Effects{request:v::<protocol::client::effects::EffectsRequest>()};}}
{fn f(){let _=protocol::client::health::MonitorServiceRequest::Health{};}}
{fn f(){let _=protocol::client::health::MonitorServiceRequest::Level{};}}
{fn f(){let _=protocol::client::health::MonitorServiceRequest::NodeStatus{};}}
{fn f(){let _=protocol::client::health::MonitorServiceRequest::NoteBackup{note:v::<protocol::client::backups::BackupNote>()};}}
{fn f(){let _=protocol::client::health::MonitorServiceRequest::Program{};}}
{fn f(){let _=protocol::client::health::MonitorServiceRequest::ReadSnapshot{index:v::<u64>(),offset:v::<u64>()};}}
{fn f(){let _=protocol::client::health::MonitorServiceRequest::Report{topic:v::<protocol::client::health::Topic>()};}}
{fn f(){let _=protocol::client::health::MonitorServiceResponse::Compare(v::<Result<protocol::client::health::Comparison,String>>());}}
{fn f(){let _=protocol::client::health::MonitorServiceResponse::Effects(v::<Result<protocol::client::effects::EffectsAnswer,String>>());}}
{fn f(){let _=protocol::client::health::MonitorServiceResponse::EffectsStatus(v::<Option<protocol::client::effects::EffectsStatus>>());}}
{fn f(){let _=protocol::client::health::MonitorServiceResponse::Health(v::<protocol::client::health::Health>());}}
{fn f(){let _=protocol::client::health::MonitorServiceResponse::Level(v::<protocol::level::LevelStatus>());}}
{fn f(){let _=protocol::client::health::MonitorServiceResponse::NodeStatus(v::<protocol::client::NodeStatus>());}}
{fn f(){let _=protocol::client::health::MonitorServiceResponse::NoteBackup(v::<Result<(),String>>());}}
{fn f(){let _=protocol::client::health::MonitorServiceResponse::Program(v::<protocol::machine::versions::ProgramStatus>());}}
{fn f(){let _=protocol::client::health::MonitorServiceResponse::ReadSnapshot(v::<Result<bytes::Bytes,String>>());}}
{fn f(){let _=protocol::client::health::MonitorServiceResponse::Report(v::<bytes::Bytes>());}}
{fn f(){let _=protocol::client::health::Topic::Backups;}}
{fn f(){let _=protocol::client::health::Topic::Cluster;}}
{fn f(){let _=protocol::client::health::Topic::Decisions;}}
{fn f(){let _=protocol::client::health::Topic::Node;}}
{fn f(){let _=protocol::client::introduction::IntroductionError::NoId;}}
{fn f(){let _=protocol::client::introduction::IntroductionError::Text(v::<protocol::member::TagsError>());}}
{fn f(){let _=protocol::client::introduction::IntroductionError::TooManyPeers(v::<usize>());}}
{fn f(){let _=protocol::client::introduction::Introduction{name:v::<String>(),tags:v::<protocol::member::Tags>(),has_left:v::<bool>(),peers:v::<Vec<String>>()};}}
{fn f(){let _=protocol::client::operation::Operate{operation:v::<protocol::client::operation::Operation>(),forward:v::<bool>()};}}
{fn f(){let _=protocol::client::operation::Operation::Campaign{node:v::<u64>()};}}
{fn f(){let _=protocol::client::operation::Operation::Leave{node:v::<u64>()};}}
{fn f(){let _=protocol::client::operation::Operation::Quarantine{index:v::<u64>()};}}
{fn f(){let _=protocol::client::operation::Operation::Snapshot{node:v::<u64>()};}}
{fn f(){let _=protocol::client::operation::Operation::Transfer{node:v::<u64>()};}}
{fn f(){let _=protocol::client::operation::OperationError::AlreadyLeads{node:v::<u64>()};}}
{fn f(){let _=protocol::client::operation::OperationError::Busy;}}
{fn f(){let _=protocol::client::operation::OperationError::CannotLeave{reason:v::<String>()};}}
{fn f(){let _=protocol::client::operation::OperationError::Denied(v::<protocol::token::Denied>());}}
{fn f(){let _=protocol::client::operation::OperationError::Elsewhere{leader:v::<protocol::client::LeaderHint>()};}}
{fn f(){let _=protocol::client::operation::OperationError::Learner{node:v::<u64>()};}}
{fn f(){let _=protocol::client::operation::OperationError::NoSnapshot{reason:v::<String>()};}}
{fn f(){let _=protocol::client::operation::OperationError::NoSuccessor;}}
{fn f(){let _=protocol::client::operation::OperationError::NotLeader{hint:v::<Option<protocol::client::LeaderHint>>()};}}
{fn f(){let _=protocol::client::operation::OperationError::NotQuarantined{index:v::<u64>(),reason:v::<String>()};}}
{fn f(){let _=protocol::client::operation::OperationError::TransferTimedOut{node:v::<u64>()};}}
{fn f(){let _=protocol::client::operation::OperationError::UnknownNode{node:v::<u64>()};}}
{fn f(){let _=protocol::client::operation::OperationError::Unknown{reason:v::<String>()};}}
{fn f(){let _=protocol::client::operation::OperationOutcome::Leads(v::<protocol::client::LeaderHint>());}}
{fn f(){let _=protocol::client::operation::OperationOutcome::Left{node:v::<u64>()};}}
{fn f(){let _=protocol::client::operation::OperationOutcome::Quarantined{index:v::<u64>(),quarantined_at:v::<u64>()};}}
{fn f(){let _=protocol::client::operation::OperationOutcome::Snapshot{node:v::<u64>(),index:v::<u64>(),bytes:v::<u64>()};}}
{fn f(){let _=protocol::client::overview::CommandRow{at_ms:v::<u64>(),node:v::<String>(),client:v::<String>(),index:v::<Option<u64>>(),command:v::<String>(),outcome:v::<String>(),answer:v::<String>(),took_us:v::<u64>()};}}
{fn f(){let _=protocol::client::overview::LogLine{at_ms:v::<u64>(),node:v::<String>(),level:v::<String>(),text:v::<String>()};}}
{fn f(){let _=protocol::client::overview::Machine{kind:v::<String>(),state:v::<String>(),version:v::<Option<String>>(),last_error:v::<Option<(u64,String,)>>(),next_timer_ms:v::<Option<u64>>(),effects:v::<Option<protocol::client::effects::EffectsAnswer>>(),size:v::<Option<protocol::client::overview::StoreSize>>(),quota_bytes:v::<Option<u64>>()};}}
{fn f(){let _=protocol::client::overview::NodeRow{name:v::<String>(),role:v::<String>(),term:v::<u64>(),version:v::<String>(),program:v::<Option<String>>(),http_address:v::<String>(),commit_index:v::<u64>(),applied_index:v::<u64>(),lag:v::<Option<u64>>(),disk_free_bytes:v::<Option<u64>>(),failure:v::<Option<String>>(),warnings:v::<Vec<String>>()};}}
{fn f(){let _=protocol::client::overview::Overview{asked:v::<String>(),now_ms:v::<u64>(),verdict:v::<protocol::client::overview::Verdict>(),headline:v::<String>(),nodes:v::<Vec<protocol::client::overview::NodeRow>>(),commands:v::<Vec<protocol::client::overview::CommandRow>>(),seconds:v::<Vec<protocol::client::overview::Second>>(),log:v::<Vec<protocol::client::overview::LogLine>>(),machine:v::<protocol::client::overview::Machine>(),backups:v::<protocol::client::backups::Backups>()};}}
{fn f(){let _=protocol::client::overview::Second{writes:v::<u64>(),failures:v::<u64>(),total_us:v::<u64>(),max_us:v::<u64>()};}}
{fn f(){let _=protocol::client::overview::StoreSize{keys:v::<u64>(),bytes:v::<u64>()};}}
{fn f(){let _=protocol::client::overview::Verdict::Attention;}}
{fn f(){let _=protocol::client::overview::Verdict::Failing;}}
{fn f(){let _=protocol::client::overview::Verdict::Well;}}
{fn f(){let _=protocol::client::recent::RecentAnswer{answer:v::<protocol::client::Answer>(),stale_ms:v::<u64>()};}}
{fn f(){let _=protocol::client::recent::RecentQuery{query:v::<bytes::Bytes>(),max_stale_ms:v::<u64>(),forward:v::<bool>(),for_kv:v::<bool>()};}}
{fn f(){let _=protocol::etcd::History::Changes{events:v::<Vec<protocol::etcd::messages::Event>>(),next:v::<i64>(),has_more:v::<bool>()};}}
{fn f(){let _=protocol::etcd::History::Compacted{first:v::<i64>()};}}
{fn f(){let _=protocol::etcd::HistoryPart{revision:v::<i64>(),first_revision:v::<i64>(),events:v::<Vec<protocol::etcd::messages::Event>>(),next_page:v::<u64>(),last_revision:v::<i64>()};}}
{fn f(){let _=protocol::etcd::HistoryRequest{key:v::<bytes::Bytes>(),range_end:v::<bytes::Bytes>(),from_revision:v::<i64>(),from_page:v::<u64>(),prev_kv:v::<bool>()};}}
{fn f(){let _=protocol::etcd::KeyRange{start:v::<bytes::Bytes>(),end:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::etcd::Place{name:v::<bytes::Bytes>(),key:v::<bytes::Bytes>(),lease:v::<i64>(),revision:v::<i64>()};}}
{fn f(){let _=protocol::etcd::RangePart{found:v::<protocol::etcd::messages::RangeResponse>(),next_key:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::etcd::Refusal::AnswerTooLarge;}}
{fn f(){let _=protocol::etcd::Refusal::Compacted;}}
{fn f(){let _=protocol::etcd::Refusal::DuplicateKey;}}
{fn f(){let _=protocol::etcd::Refusal::FutureRevision;}}
{fn f(){let _=protocol::etcd::Refusal::KeyNotFound;}}
{fn f(){let _=protocol::etcd::Refusal::KeyReserved;}}
{fn f(){let _=protocol::etcd::Refusal::KeyTooLong;}}
{fn f(){let _=protocol::etcd::Refusal::LeaseExists;}}
{fn f(){let _=protocol::etcd::Refusal::LeaseNotFound;}}
{fn f(){let _=protocol::etcd::Refusal::LeaseProvided;}}
{fn f(){let _=protocol::etcd::Refusal::NoHistory;}}
{fn f(){let _=protocol::etcd::Refusal::NoKey;}}
{fn f(){let _=protocol::etcd::Refusal::TooLarge;}}
{fn f(){let _=protocol::etcd::Refusal::TooManyOperations;}}
{fn f(){let _=protocol::etcd::Refusal::TooMuchWork;}}
{fn f(){let _=protocol::etcd::Refusal::TtlTooLarge;}}
{fn f(){let _=protocol::etcd::Refusal::UnknownOption;}}
{fn f(){let _=protocol::etcd::Refusal::ValueProvided;}}
{fn f(){let _=protocol::etcd::Request::Compact(v::<protocol::etcd::messages::CompactionRequest>());}}
{fn f(){let _=protocol::etcd::Request::DeleteRange(v::<protocol::etcd::messages::DeleteRangeRequest>());}}
{fn f(){let _=protocol::etcd::Request::Grant(v::<protocol::etcd::messages::LeaseGrantRequest>());}}
{fn f(){let _=protocol::etcd::Request::History(v::<protocol::etcd::HistoryRequest>());}}
{fn f(){let _=protocol::etcd::Request::KeepAlive(v::<protocol::etcd::messages::LeaseKeepAliveRequest>());}}
{fn f(){let _=protocol::etcd::Request::Leases(v::<protocol::etcd::messages::LeaseLeasesRequest>());}}
{fn f(){let _=protocol::etcd::Request::Put(v::<protocol::etcd::messages::PutRequest>());}}
{fn f(){let _=protocol::etcd::Request::Range(v::<protocol::etcd::messages::RangeRequest>());}}
{fn f(){let _=protocol::etcd::Request::Revoke(v::<protocol::etcd::messages::LeaseRevokeRequest>());}}
{fn f(){let _=protocol::etcd::Request::TimeToLive(v::<protocol::etcd::messages::LeaseTimeToLiveRequest>());}}
{fn f(){let _=protocol::etcd::Request::Txn(v::<protocol::etcd::messages::TxnRequest>());}}
{fn f(){let _=protocol::etcd::messages::AlarmAction::Activate;}}
{fn f(){let _=protocol::etcd::messages::AlarmAction::Deactivate;}}
{fn f(){let _=protocol::etcd::messages::AlarmAction::Get;}}
{fn f(){let _=protocol::etcd::messages::AlarmRequest{action:v::<i32>()};}}
{fn f(){let _=protocol::etcd::messages::AuthenticateRequest{password:v::<String>()};}}
{fn f(){let _=protocol::etcd::messages::AuthenticateResponse{header:v::<Option<protocol::etcd::messages::ResponseHeader>>(),token:v::<String>()};}}
{fn f(){let _=protocol::etcd::messages::CampaignResponse{header:v::<Option<protocol::etcd::messages::ResponseHeader>>(),leader:v::<Option<protocol::etcd::messages::LeaderKey>>()};}}
{fn f(){let _=protocol::etcd::messages::CompactionRequest{revision:v::<i64>()};}}
{fn f(){let _=protocol::etcd::messages::CompareResult::Equal;}}
{fn f(){let _=protocol::etcd::messages::CompareResult::Greater;}}
{fn f(){let _=protocol::etcd::messages::CompareResult::Less;}}
{fn f(){let _=protocol::etcd::messages::CompareResult::NotEqual;}}
{fn f(){let _=protocol::etcd::messages::CompareTarget::Create;}}
{fn f(){let _=protocol::etcd::messages::CompareTarget::Lease;}}
{fn f(){let _=protocol::etcd::messages::CompareTarget::Mod;}}
{fn f(){let _=protocol::etcd::messages::CompareTarget::Value;}}
{fn f(){let _=protocol::etcd::messages::CompareTarget::Version;}}
{fn f(){let _=protocol::etcd::messages::Compare{result:v::<i32>(),target:v::<i32>(),key:v::<bytes::Bytes>(),version:v::<i64>(),create_revision:v::<i64>(),mod_revision:v::<i64>(),value:v::<bytes::Bytes>(),lease:v::<i64>(),range_end:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::etcd::messages::DeleteRangeRequest{key:v::<bytes::Bytes>(),range_end:v::<bytes::Bytes>(),prev_kv:v::<bool>()};}}
{fn f(){let _=protocol::etcd::messages::DeleteRangeResponse{header:v::<Option<protocol::etcd::messages::ResponseHeader>>(),deleted:v::<i64>(),prev_kvs:v::<Vec<protocol::etcd::messages::KeyValue>>()};}}
{fn f(){let _=protocol::etcd::messages::Done{header:v::<Option<protocol::etcd::messages::ResponseHeader>>()};}}
{fn f(){let _=protocol::etcd::messages::Empty{};}}
{fn f(){let _=protocol::etcd::messages::EventType::Delete;}}
{fn f(){let _=protocol::etcd::messages::EventType::Put;}}
{fn f(){let _=protocol::etcd::messages::Event{kind:v::<i32>(),kv:v::<Option<protocol::etcd::messages::KeyValue>>(),prev_kv:v::<Option<protocol::etcd::messages::KeyValue>>()};}}
{fn f(){let _=protocol::etcd::messages::Filter::NoDelete;}}
{fn f(){let _=protocol::etcd::messages::Filter::NoPut;}}
{fn f(){let _=protocol::etcd::messages::HashRequest{revision:v::<i64>()};}}
{fn f(){let _=protocol::etcd::messages::HashResponse{header:v::<Option<protocol::etcd::messages::ResponseHeader>>(),hash:v::<u32>(),compact_revision:v::<i64>()};}}
{fn f(){let _=protocol::etcd::messages::KeyValue{key:v::<bytes::Bytes>(),create_revision:v::<i64>(),mod_revision:v::<i64>(),version:v::<i64>(),value:v::<bytes::Bytes>(),lease:v::<i64>()};}}
{fn f(){let _=protocol::etcd::messages::LeaderKey{name:v::<bytes::Bytes>(),key:v::<bytes::Bytes>(),rev:v::<i64>(),lease:v::<i64>()};}}
{fn f(){let _=protocol::etcd::messages::LeaderRequest{name:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::etcd::messages::LeaderResponse{header:v::<Option<protocol::etcd::messages::ResponseHeader>>(),kv:v::<Option<protocol::etcd::messages::KeyValue>>()};}}
{fn f(){let _=protocol::etcd::messages::LeaseGrantRequest{ttl:v::<i64>(),id:v::<i64>()};}}
{fn f(){let _=protocol::etcd::messages::LeaseKeepAliveRequest{id:v::<i64>()};}}
{fn f(){let _=protocol::etcd::messages::LeaseLeasesRequest{};}}
{fn f(){let _=protocol::etcd::messages::LeaseLeasesResponse{header:v::<Option<protocol::etcd::messages::ResponseHeader>>(),leases:v::<Vec<protocol::etcd::messages::LeaseStatus>>()};}}
{fn f(){let _=protocol::etcd::messages::LeaseResponse{header:v::<Option<protocol::etcd::messages::ResponseHeader>>(),id:v::<i64>(),ttl:v::<i64>()};}}
{fn f(){let _=protocol::etcd::messages::LeaseRevokeRequest{id:v::<i64>()};}}
{fn f(){let _=protocol::etcd::messages::LeaseStatus{id:v::<i64>()};}}
{fn f(){let _=protocol::etcd::messages::LeaseTimeToLiveRequest{id:v::<i64>(),keys:v::<bool>()};}}
{fn f(){let _=protocol::etcd::messages::LeaseTimeToLiveResponse{header:v::<Option<protocol::etcd::messages::ResponseHeader>>(),id:v::<i64>(),ttl:v::<i64>(),granted_ttl:v::<i64>(),keys:v::<Vec<bytes::Bytes>>()};}}
{fn f(){let _=protocol::etcd::messages::LockRequest{name:v::<bytes::Bytes>(),lease:v::<i64>(),value:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::etcd::messages::LockResponse{header:v::<Option<protocol::etcd::messages::ResponseHeader>>(),key:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::etcd::messages::MemberListResponse{header:v::<Option<protocol::etcd::messages::ResponseHeader>>(),members:v::<Vec<protocol::etcd::messages::Member>>()};}}
{fn f(){let _=protocol::etcd::messages::Member{id:v::<u64>(),name:v::<String>(),peer_urls:v::<Vec<String>>(),client_urls:v::<Vec<String>>(),is_learner:v::<bool>()};}}
{fn f(){let _=protocol::etcd::messages::MoveLeaderRequest{target_id:v::<u64>()};}}
{fn f(){let _=protocol::etcd::messages::ProclaimRequest{leader:v::<Option<protocol::etcd::messages::LeaderKey>>(),value:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::etcd::messages::PutRequest{key:v::<bytes::Bytes>(),value:v::<bytes::Bytes>(),lease:v::<i64>(),prev_kv:v::<bool>(),ignore_value:v::<bool>(),ignore_lease:v::<bool>()};}}
{fn f(){let _=protocol::etcd::messages::PutResponse{header:v::<Option<protocol::etcd::messages::ResponseHeader>>(),prev_kv:v::<Option<protocol::etcd::messages::KeyValue>>()};}}
{fn f(){let _=protocol::etcd::messages::RangeRequest{key:v::<bytes::Bytes>(),range_end:v::<bytes::Bytes>(),limit:v::<i64>(),revision:v::<i64>(),sort_order:v::<i32>(),sort_target:v::<i32>(),serializable:v::<bool>(),keys_only:v::<bool>(),count_only:v::<bool>(),min_mod_revision:v::<i64>(),max_mod_revision:v::<i64>(),min_create_revision:v::<i64>(),max_create_revision:v::<i64>()};}}
{fn f(){let _=protocol::etcd::messages::RangeResponse{header:v::<Option<protocol::etcd::messages::ResponseHeader>>(),kvs:v::<Vec<protocol::etcd::messages::KeyValue>>(),more:v::<bool>(),count:v::<i64>()};}}
{fn f(){let _=protocol::etcd::messages::RequestOp{request_range:v::<Option<Box<protocol::etcd::messages::RangeRequest>>>(),request_put:v::<Option<Box<protocol::etcd::messages::PutRequest>>>(),request_delete_range:v::<Option<Box<protocol::etcd::messages::DeleteRangeRequest>>>(),request_txn:v::<Option<Box<protocol::etcd::messages::TxnRequest>>>()};}}
{fn f(){let _=protocol::etcd::messages::ResponseHeader{cluster_id:v::<u64>(),member_id:v::<u64>(),revision:v::<i64>(),raft_term:v::<u64>()};}}
{fn f(){let _=protocol::etcd::messages::ResponseOp{response_range:v::<Option<protocol::etcd::messages::RangeResponse>>(),response_put:v::<Option<protocol::etcd::messages::PutResponse>>(),response_delete_range:v::<Option<protocol::etcd::messages::DeleteRangeResponse>>(),response_txn:v::<Option<protocol::etcd::messages::TxnResponse>>()};}}
{fn f(){let _=protocol::etcd::messages::SnapshotResponse{header:v::<Option<protocol::etcd::messages::ResponseHeader>>(),remaining_bytes:v::<u64>(),blob:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::etcd::messages::SortOrder::Ascend;}}
{fn f(){let _=protocol::etcd::messages::SortOrder::Descend;}}
{fn f(){let _=protocol::etcd::messages::SortOrder::None;}}
{fn f(){let _=protocol::etcd::messages::SortTarget::Create;}}
{fn f(){let _=protocol::etcd::messages::SortTarget::Key;}}
{fn f(){let _=protocol::etcd::messages::SortTarget::Mod;}}
{fn f(){let _=protocol::etcd::messages::SortTarget::Value;}}
{fn f(){let _=protocol::etcd::messages::SortTarget::Version;}}
{fn f(){let _=protocol::etcd::messages::StatusResponse{header:v::<Option<protocol::etcd::messages::ResponseHeader>>(),version:v::<String>(),db_size:v::<i64>(),leader:v::<u64>(),raft_index:v::<u64>(),raft_term:v::<u64>(),raft_applied_index:v::<u64>(),errors:v::<Vec<String>>(),db_size_in_use:v::<i64>(),is_learner:v::<bool>()};}}
{fn f(){let _=protocol::etcd::messages::TxnRequest{compare:v::<Vec<protocol::etcd::messages::Compare>>(),success:v::<Vec<protocol::etcd::messages::RequestOp>>(),failure:v::<Vec<protocol::etcd::messages::RequestOp>>()};}}
{fn f(){let _=protocol::etcd::messages::TxnResponse{header:v::<Option<protocol::etcd::messages::ResponseHeader>>(),succeeded:v::<bool>(),responses:v::<Vec<protocol::etcd::messages::ResponseOp>>()};}}
{fn f(){let _=protocol::etcd::messages::UnlockRequest{key:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::etcd::messages::WatchCancelRequest{watch_id:v::<i64>()};}}
{fn f(){let _=protocol::etcd::messages::WatchCreateRequest{key:v::<bytes::Bytes>(),range_end:v::<bytes::Bytes>(),start_revision:v::<i64>(),progress_notify:v::<bool>(),filters:v::<Vec<i32>>(),prev_kv:v::<bool>(),watch_id:v::<i64>(),fragment:v::<bool>()};}}
{fn f(){let _=protocol::etcd::messages::WatchRequest{create_request:v::<Option<protocol::etcd::messages::WatchCreateRequest>>(),cancel_request:v::<Option<protocol::etcd::messages::WatchCancelRequest>>(),progress_request:v::<Option<protocol::etcd::messages::Empty>>()};}}
{fn f(){let _=protocol::etcd::messages::WatchResponse{header:v::<Option<protocol::etcd::messages::ResponseHeader>>(),watch_id:v::<i64>(),created:v::<bool>(),canceled:v::<bool>(),compact_revision:v::<i64>(),cancel_reason:v::<String>(),fragment:v::<bool>(),events:v::<Vec<protocol::etcd::messages::Event>>()};}}
{fn f(){let _=protocol::keys::KeyError::Empty;}}
{fn f(){let _=protocol::keys::KeyError::Malformed{line:v::<usize>()};}}
{fn f(){let _=protocol::keys::KeyError::TooMany(v::<usize>());}}
{fn f(){let _=protocol::keys::KeyFileError{path:v::<std::path::PathBuf>(),source:v::<std::io::Error>()};}}
{fn f(){let _=protocol::kv::command::CasResult::Done;}}
{fn f(){let _=protocol::kv::command::CasResult::Mismatch{present:v::<Option<bytes::Bytes>>()};}}
{fn f(){let _=protocol::kv::command::CommandError::AbsentBeforeKey;}}
{fn f(){let _=protocol::kv::command::CommandError::Empty;}}
{fn f(){let _=protocol::kv::command::CommandError::KeyNotPlain;}}
{fn f(){let _=protocol::kv::command::CommandError::KeySize{bytes:v::<usize>()};}}
{fn f(){let _=protocol::kv::command::CommandError::ManyLines;}}
{fn f(){let _=protocol::kv::command::CommandError::Missing{usage:v::<&'static str>(),missing:v::<&'static str>()};}}
{fn f(){let _=protocol::kv::command::CommandError::NotANumber;}}
{fn f(){let _=protocol::kv::command::CommandError::NotInTransaction;}}
{fn f(){let _=protocol::kv::command::CommandError::NotText;}}
{fn f(){let _=protocol::kv::command::CommandError::TooManyOperations;}}
{fn f(){let _=protocol::kv::command::CommandError::TooMuch{usage:v::<&'static str>()};}}
{fn f(){let _=protocol::kv::command::CommandError::Truncated;}}
{fn f(){let _=protocol::kv::command::CommandError::UnknownVerb;}}
{fn f(){let _=protocol::kv::command::CommandError::ValueTooLarge{bytes:v::<usize>()};}}
{fn f(){let _=protocol::kv::command::MalformedAnswer;}}
{fn f(){let _=protocol::kv::command::TransactionResult::Done(v::<Vec<bytes::Bytes>>());}}
{fn f(){let _=protocol::kv::command::TransactionResult::Failed{operation:v::<usize>(),answer:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::kv::command::TransactionResult::Refused{operation:v::<usize>(),reason:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::kv::command::Versioned{index:v::<u64>(),value:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::kv::list::KeyValue{key:v::<bytes::Bytes>(),value:v::<Option<bytes::Bytes>>(),index:v::<u64>()};}}
{fn f(){let _=protocol::kv::list::List{pairs:v::<Vec<protocol::kv::list::KeyValue>>(),more:v::<bool>()};}}
{fn f(){let _=protocol::kv::list::Range{prefix:v::<bytes::Bytes>(),after:v::<bytes::Bytes>(),limit:v::<u32>(),keys_only:v::<bool>()};}}
{fn f(){let _=protocol::kv::table::Command::Append{key:v::<bytes::Bytes>(),value:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::kv::table::Command::Cas{key:v::<bytes::Bytes>(),expected:v::<Option<bytes::Bytes>>(),value:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::kv::table::Command::Check{key:v::<bytes::Bytes>(),index:v::<Option<u64>>()};}}
{fn f(){let _=protocol::kv::table::Command::Del{key:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::kv::table::Command::Etcd(v::<Box<protocol::etcd::Request>>());}}
{fn f(){let _=protocol::kv::table::Command::Expire{key:v::<bytes::Bytes>(),ttl_ms:v::<u64>()};}}
{fn f(){let _=protocol::kv::table::Command::Gets{key:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::kv::table::Command::Get{key:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::kv::table::Command::Incr{key:v::<bytes::Bytes>(),by:v::<i64>()};}}
{fn f(){let _=protocol::kv::table::Command::List(v::<protocol::kv::list::Range>());}}
{fn f(){let _=protocol::kv::table::Command::Put{key:v::<bytes::Bytes>(),value:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::kv::table::Command::Transaction(v::<Vec<protocol::kv::table::Command>>());}}
{fn f(){let _=protocol::kv::table::Reply::Checked;}}
{fn f(){let _=protocol::kv::table::Reply::Etcd;}}
{fn f(){let _=protocol::kv::table::Reply::List;}}
{fn f(){let _=protocol::kv::table::Reply::Number(v::<&'static str>());}}
{fn f(){let _=protocol::kv::table::Reply::Removed;}}
{fn f(){let _=protocol::kv::table::Reply::Stored;}}
{fn f(){let _=protocol::kv::table::Reply::Swapped;}}
{fn f(){let _=protocol::kv::table::Reply::Transaction;}}
{fn f(){let _=protocol::kv::table::Reply::Value;}}
{fn f(){let _=protocol::kv::table::Reply::Versioned;}}
{fn f(){let _=protocol::level::LevelStatus{cluster:v::<protocol::level::Level>(),known:v::<Option<protocol::level::Level>>()};}}
{fn f(){let _=protocol::machine::AccessError::Busy;}}
{fn f(){let _=protocol::machine::AccessError::Fenced{newest:v::<u64>()};}}
{fn f(){let _=protocol::machine::AccessError::NotAttached;}}
{fn f(){let _=protocol::machine::AccessError::Stopping;}}
{fn f(){let _=protocol::machine::Applied{first_index:v::<u64>(),results:v::<Vec<protocol::machine::CommandResult>>(),durable_index:v::<u64>(),wants_snapshot:v::<bool>()};}}
{fn f(){let _=protocol::machine::ApplyError::Access(v::<protocol::machine::AccessError>());}}
{fn f(){let _=protocol::machine::ApplyError::BadIndex{first_index:v::<u64>(),entries:v::<u64>()};}}
{fn f(){let _=protocol::machine::ApplyError::Gap{expected:v::<u64>(),got:v::<u64>()};}}
{fn f(){let _=protocol::machine::ApplyError::Malformed(v::<protocol::machine::entries::BlobError>());}}
{fn f(){let _=protocol::machine::Apply{boot:v::<u64>(),first_index:v::<u64>(),entries:v::<protocol::machine::entries::EntryBlob>()};}}
{fn f(){let _=protocol::machine::AttachError::Access(v::<protocol::machine::AccessError>());}}
{fn f(){let _=protocol::machine::AttachError::Contract{ours:v::<u16>(),theirs:v::<u16>()};}}
{fn f(){let _=protocol::machine::AttachError::Fenced{newest:v::<u64>(),theirs:v::<u64>()};}}
{fn f(){let _=protocol::machine::AttachError::ForeignCluster{ours:v::<u128>(),theirs:v::<u128>()};}}
{fn f(){let _=protocol::machine::AttachError::ForeignNode{ours:v::<u64>(),theirs:v::<u64>()};}}
{fn f(){let _=protocol::machine::AttachError::NoNode;}}
{fn f(){let _=protocol::machine::AttachError::NoRecord{applied_index:v::<u64>()};}}
{fn f(){let _=protocol::machine::AttachError::NotRunning{reason:v::<String>(),poison:v::<Option<u64>>()};}}
{fn f(){let _=protocol::machine::Attach{contract:v::<u16>(),cluster:v::<u128>(),node:v::<u64>(),boot:v::<u64>()};}}
{fn f(){let _=protocol::machine::BeginRestore{boot:v::<u64>(),applied_term:v::<u64>(),applied_index:v::<u64>()};}}
{fn f(){let _=protocol::machine::BeginSnapshot{boot:v::<u64>()};}}
{fn f(){let _=protocol::machine::CommandResult::Done(v::<bytes::Bytes>());}}
{fn f(){let _=protocol::machine::CommandResult::Refused(v::<bytes::Bytes>());}}
{fn f(){let _=protocol::machine::CommandResult::Skipped;}}
{fn f(){let _=protocol::machine::Discard{boot:v::<u64>(),reason:v::<String>()};}}
{fn f(){let _=protocol::machine::FinishRestore{boot:v::<u64>(),restore:v::<u64>(),snapshot_bytes:v::<u64>()};}}
{fn f(){let _=protocol::machine::Info{name:v::<String>(),version:v::<String>(),contract:v::<u16>(),applied_term:v::<u64>(),applied_index:v::<u64>(),durable_index:v::<u64>(),digest:v::<Option<[u8;32]>>(),wants_snapshot:v::<bool>(),validate_from_bytes:v::<u64>()};}}
{fn f(){let _=protocol::machine::LogId{term:v::<u64>(),index:v::<u64>()};}}
{fn f(){let _=protocol::machine::Notice::Leader{term:v::<u64>(),leader:v::<Option<u64>>(),here:v::<bool>()};}}
{fn f(){let _=protocol::machine::Notice::Membership{index:v::<u64>(),voters:v::<Vec<u64>>(),learners:v::<Vec<u64>>()};}}
{fn f(){let _=protocol::machine::Notify{boot:v::<u64>(),notice:v::<protocol::machine::Notice>()};}}
{fn f(){let _=protocol::machine::QueryError::Access(v::<protocol::machine::AccessError>());}}
{fn f(){let _=protocol::machine::QueryError::Behind{applied_index:v::<u64>(),min_applied_index:v::<u64>()};}}
{fn f(){let _=protocol::machine::QueryError::TooLarge{bytes:v::<u64>()};}}
{fn f(){let _=protocol::machine::Query{boot:v::<u64>(),min_applied_index:v::<u64>(),query:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::machine::ReadSnapshot{boot:v::<u64>(),snapshot:v::<u64>(),offset:v::<u64>()};}}
{fn f(){let _=protocol::machine::RestoreError::Access(v::<protocol::machine::AccessError>());}}
{fn f(){let _=protocol::machine::RestoreError::BadChunk{offset:v::<u64>()};}}
{fn f(){let _=protocol::machine::RestoreError::BadOffset{expected:v::<u64>(),got:v::<u64>()};}}
{fn f(){let _=protocol::machine::RestoreError::BadSnapshot{reason:v::<String>()};}}
{fn f(){let _=protocol::machine::RestoreError::Behind{snapshot_index:v::<u64>(),applied_index:v::<u64>()};}}
{fn f(){let _=protocol::machine::RestoreError::CannotStore{reason:v::<String>()};}}
{fn f(){let _=protocol::machine::RestoreError::Unknown{restore:v::<u64>()};}}
{fn f(){let _=protocol::machine::Restoring{restore:v::<u64>(),offset:v::<u64>()};}}
{fn f(){let _=protocol::machine::SnapshotChunk{offset:v::<u64>(),bytes:v::<bytes::Bytes>(),checksum:v::<u32>(),last:v::<bool>()};}}
{fn f(){let _=protocol::machine::SnapshotError::Access(v::<protocol::machine::AccessError>());}}
{fn f(){let _=protocol::machine::SnapshotError::BadOffset{expected:v::<u64>(),got:v::<u64>()};}}
{fn f(){let _=protocol::machine::SnapshotError::Failed{reason:v::<String>()};}}
{fn f(){let _=protocol::machine::SnapshotError::Unknown{snapshot:v::<u64>()};}}
{fn f(){let _=protocol::machine::SnapshotInfo{snapshot:v::<u64>(),applied_term:v::<u64>(),applied_index:v::<u64>()};}}
{fn f(){let _=protocol::machine::StateMachineServiceRequest::Apply{request:v::<protocol::machine::Apply>()};}}
{fn f(){let _=protocol::machine::StateMachineServiceRequest::Attach{request:v::<protocol::machine::Attach>()};}}
{fn f(){let _=protocol::machine::StateMachineServiceRequest::BeginRestore{request:v::<protocol::machine::BeginRestore>()};}}
{fn f(){let _=protocol::machine::StateMachineServiceRequest::BeginSnapshot{request:v::<protocol::machine::BeginSnapshot>()};}}
{fn f(){let _=protocol::machine::StateMachineServiceRequest::Discard{request:v::<protocol::machine::Discard>()};}}
{fn f(){let _=protocol::machine::StateMachineServiceRequest::FinishRestore{request:v::<protocol::machine::FinishRestore>()};}}
{fn f(){let _=protocol::machine::StateMachineServiceRequest::Notify{request:v::<protocol::machine::Notify>()};}}
{fn f(){let _=protocol::machine::StateMachineServiceRequest::Query{request:v::<protocol::machine::Query>()};}}
{fn f(){let _=protocol::machine::StateMachineServiceRequest::ReadSnapshot{request:v::<protocol::machine::ReadSnapshot>()};}}
{fn f(){let _=protocol::machine::StateMachineServiceRequest::Validate{request:v::<protocol::machine::Validate>()};}}
{fn f(){let _=protocol::machine::StateMachineServiceRequest::WriteRestore{request:v::<protocol::machine::WriteRestore>()};}}
{fn f(){let _=protocol::machine::StateMachineServiceResponse::Apply(v::<Result<protocol::machine::Applied,protocol::machine::ApplyError>>());}}
{fn f(){let _=protocol::machine::StateMachineServiceResponse::Attach(v::<Result<protocol::machine::Info,protocol::machine::AttachError>>());}}
{fn f(){let _=protocol::machine::StateMachineServiceResponse::BeginRestore(v::<Result<protocol::machine::Restoring,protocol::machine::RestoreError>>());}}
{fn f(){let _=protocol::machine::StateMachineServiceResponse::BeginSnapshot(v::<Result<protocol::machine::SnapshotInfo,protocol::machine::SnapshotError>>());}}
{fn f(){let _=protocol::machine::StateMachineServiceResponse::Discard(v::<Result<(),protocol::machine::AccessError>>());}}
{fn f(){let _=protocol::machine::StateMachineServiceResponse::FinishRestore(v::<Result<protocol::machine::Info,protocol::machine::RestoreError>>());}}
{fn f(){let _=protocol::machine::StateMachineServiceResponse::Notify(v::<Result<(),protocol::machine::AccessError>>());}}
{fn f(){let _=protocol::machine::StateMachineServiceResponse::Query(v::<Result<protocol::machine::CommandResult,protocol::machine::QueryError>>());}}
{fn f(){let _=protocol::machine::StateMachineServiceResponse::ReadSnapshot(v::<Result<protocol::machine::SnapshotChunk,protocol::machine::SnapshotError>>());}}
{fn f(){let _=protocol::machine::StateMachineServiceResponse::Validate(v::<Result<protocol::machine::ValidationResult,protocol::machine::AccessError>>());}}
{fn f(){let _=protocol::machine::StateMachineServiceResponse::WriteRestore(v::<Result<protocol::machine::Restoring,protocol::machine::RestoreError>>());}}
{fn f(){let _=protocol::machine::Validate{boot:v::<u64>(),command:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::machine::ValidationResult::Accepted;}}
{fn f(){let _=protocol::machine::ValidationResult::Refused(v::<String>());}}
{fn f(){let _=protocol::machine::WriteRestore{boot:v::<u64>(),restore:v::<u64>(),offset:v::<u64>(),bytes:v::<bytes::Bytes>(),checksum:v::<u32>()};}}
{fn f(){let _=protocol::machine::agenda::Agenda{wake_at_ms:v::<Option<u64>>(),effects:v::<u64>(),warning:v::<Option<(String,u64,)>>()};}}
{fn f(){let _=protocol::machine::agenda::Attempt::Done(v::<String>());}}
{fn f(){let _=protocol::machine::agenda::Attempt::Failed(v::<String>());}}
{fn f(){let _=protocol::machine::agenda::Attempt::GivenUp(v::<String>());}}
{fn f(){let _=protocol::machine::agenda::Attempt::Gone;}}
{fn f(){let _=protocol::machine::agenda::Call::QueryAt(v::<protocol::machine::Query>(),v::<u64>());}}
{fn f(){let _=protocol::machine::agenda::Call::Review(v::<u64>(),v::<protocol::machine::agenda::Review>());}}
{fn f(){let _=protocol::machine::agenda::Effect{id:v::<String>(),name:v::<String>(),time_ms:v::<u64>(),data:v()};}}
{fn f(){let _=protocol::machine::agenda::Position(v::<u64>(),v::<u64>());}}
{fn f(){let _=protocol::machine::agenda::Report{applied_index:v::<u64>(),agenda:v::<protocol::machine::agenda::Agenda>(),listed:v::<Vec<(protocol::machine::agenda::Position,protocol::machine::agenda::Summary,)>>(),problem:v::<Option<String>>(),ended:v::<Vec<(protocol::machine::agenda::Position,protocol::machine::agenda::Attempt,)>>()};}}
{fn f(){let _=protocol::machine::agenda::Review{list_from:v::<Option<protocol::machine::agenda::Position>>(),start:v::<Vec<(protocol::machine::agenda::Position,u32,)>>(),running:v::<Vec<protocol::machine::agenda::Position>>()};}}
{fn f(){let _=protocol::machine::agenda::Summary{id:v::<String>(),name:v::<String>(),time_ms:v::<u64>(),data:v::<String>()};}}
{fn f(){let _=protocol::machine::entries::BlobError::BadKind{offset:v::<u64>(),kind:v::<u8>()};}}
{fn f(){let _=protocol::machine::entries::BlobError::CommandTooLarge{offset:v::<u64>(),bytes:v::<u64>()};}}
{fn f(){let _=protocol::machine::entries::BlobError::TooLarge{bytes:v::<u64>()};}}
{fn f(){let _=protocol::machine::entries::BlobError::Truncated{offset:v::<u64>(),needed:v::<u64>(),left:v::<u64>()};}}
{fn f(){let _=protocol::machine::entries::EntryHeader{kind:v::<protocol::machine::entries::EntryKind>(),term:v::<u64>(),time_ms:v::<u64>(),session:v::<u64>(),sequence:v::<u64>()};}}
{fn f(){let _=protocol::machine::entries::EntryKind::Command;}}
{fn f(){let _=protocol::machine::entries::EntryKind::Skip;}}
{fn f(){let _=protocol::machine::entries::Entry{header:v::<protocol::machine::entries::EntryHeader>(),command:v::<bytes::Bytes>()};}}
{fn f(){let _=protocol::machine::queries::Answers(v::<Vec<protocol::machine::CommandResult>>());}}
{fn f(){let _=protocol::machine::queries::Queries{boot:v::<u64>(),min_applied_index:v::<u64>(),queries:v::<Vec<bytes::Bytes>>()};}}
{fn f(){let _=protocol::machine::snapshot::ParseError::Damaged{bytes:v::<u64>()};}}
{fn f(){let _=protocol::machine::snapshot::ParseError::NotASnapshot;}}
{fn f(){let _=protocol::machine::snapshot::ParseError::OtherMachine{ours:v::<&'static str>(),theirs:v::<String>()};}}
{fn f(){let _=protocol::machine::snapshot::ParseError::OtherPlace{expected:v::<protocol::machine::LogId>(),got:v::<protocol::machine::LogId>()};}}
{fn f(){let _=protocol::machine::snapshot::ParseError::Version(v::<u16>());}}
{fn f(){let _=protocol::machine::versions::Offer{version:v::<protocol::machine::versions::Version>(),recompute:v::<bool>(),by_operator:v::<bool>(),number:v::<u64>()};}}
{fn f(){let _=protocol::machine::versions::ProgramStatus{cluster:v::<Option<protocol::machine::versions::Version>>(),running:v::<Option<protocol::machine::versions::Version>>(),offer:v::<Option<protocol::machine::versions::Offer>>(),stage:v::<protocol::machine::versions::Stage>()};}}
{fn f(){let _=protocol::machine::versions::Report{offer:v::<Option<protocol::machine::versions::Offer>>(),problem:v::<Option<String>>(),cannot_run:v::<Option<protocol::machine::versions::Version>>()};}}
{fn f(){let _=protocol::machine::versions::Stage::Current;}}
{fn f(){let _=protocol::machine::versions::Stage::Refused(v::<String>());}}
{fn f(){let _=protocol::machine::versions::Stage::Trying;}}
{fn f(){let _=protocol::machine::versions::Stage::Unversioned;}}
{fn f(){let _=protocol::machine::versions::Stage::Waits{ready:v::<usize>(),missing:v::<Vec<String>>()};}}
{fn f(){let _=protocol::machine::versions::Version(v::<u64>());}}
{fn f(){let _=protocol::machine::versions::VersionServiceRequest::Follow{needed:v::<Option<protocol::machine::versions::Version>>()};}}
{fn f(){let _=protocol::machine::versions::VersionServiceRequest::HasChanged{};}}
{fn f(){let _=protocol::machine::versions::VersionServiceRequest::Keep{};}}
{fn f(){let _=protocol::machine::versions::VersionServiceRequest::Offer{version:v::<protocol::machine::versions::Version>(),recompute:v::<bool>()};}}
{fn f(){let _=protocol::machine::versions::VersionServiceRequest::OpenTrial{version:v::<protocol::machine::versions::Version>()};}}
{fn f(){let _=protocol::machine::versions::VersionServiceResponse::Follow(v::<protocol::machine::versions::Report>());}}
{fn f(){let _=protocol::machine::versions::VersionServiceResponse::HasChanged(v::<bool>());}}
{fn f(){let _=protocol::machine::versions::VersionServiceResponse::Keep(v::<Result<protocol::machine::versions::Version,String>>());}}
{fn f(){let _=protocol::machine::versions::VersionServiceResponse::Offer(v::<Result<protocol::machine::versions::Offer,String>>());}}
{fn f(){let _=protocol::machine::versions::VersionServiceResponse::OpenTrial(v::<Result<std::path::PathBuf,String>>());}}
{fn f(){let _=protocol::member::MemberServiceRequest::Join{};}}
{fn f(){let _=protocol::member::MemberServiceRequest::Leave{};}}
{fn f(){let _=protocol::member::MemberServiceRequest::SetTags{tags:v::<protocol::member::Tags>()};}}
{fn f(){let _=protocol::member::MemberServiceRequest::Watch{since:v::<u64>()};}}
{fn f(){let _=protocol::member::MemberServiceResponse::Join(v::<()>());}}
{fn f(){let _=protocol::member::MemberServiceResponse::Leave(v::<()>());}}
{fn f(){let _=protocol::member::MemberServiceResponse::SetTags(v::<Result<(),protocol::member::TagsError>>());}}
{fn f(){let _=protocol::member::MemberServiceResponse::Watch(v::<protocol::member::View>());}}
{fn f(){let _=protocol::member::MemberView{id:v::<u64>(),name:v::<String>(),gossip_address:v::<String>(),state:v::<protocol::member::State>(),incarnation:v::<u64>(),tags:v::<protocol::member::Tags>()};}}
{fn f(){let _=protocol::member::State::Alive;}}
{fn f(){let _=protocol::member::State::Dead;}}
{fn f(){let _=protocol::member::State::Left;}}
{fn f(){let _=protocol::member::State::Suspect;}}
{fn f(){let _=protocol::member::TagsError::TooLong{field:v::<String>(),bytes:v::<usize>(),limit:v::<usize>()};}}
{fn f(){let _=protocol::member::TagsError::Unprintable{field:v::<String>()};}}
{fn f(){let _=protocol::member::TagsError::ZeroId;}}
{fn f(){let _=protocol::member::Tags{cluster:v::<Option<u128>>(),node:v::<Option<u64>>(),raft_address:v::<String>(),http_address:v::<String>(),role:v::<String>(),version:v::<String>()};}}
{fn f(){let _=protocol::member::View{version:v::<u64>(),members:v::<Vec<protocol::member::MemberView>>(),unreadable_cluster:v::<Option<u128>>(),seeds_tried:v::<bool>()};}}
{fn f(){let _=protocol::settings::Common{print_config:v::<bool>(),log:v::<String>(),log_format:v::<protocol::settings::log::LogFormat>()};}}
{fn f(){let _=protocol::settings::Merged{matches:v(),sources:v::<protocol::settings::Sources>(),file:v::<Option<protocol::settings::File>>()};}}
{fn f(){let _=protocol::settings::Preset{name:v::<&'static str>(),values:v::<&'static [(&'static str,&'static str,)]>()};}}
{fn f(){let _=protocol::settings::Program::Member;}}
{fn f(){let _=protocol::settings::Program::Raft;}}
{fn f(){let _=protocol::settings::Program::StateMachine;}}
{fn f(){let _=protocol::settings::Retired{flag:v::<&'static str>(),variable:v::<Option<&'static str>>(),advice:v::<&'static str>()};}}
{fn f(){let _=protocol::settings::Row{key:v::<String>(),value:v::<Option<String>>(),source:v::<protocol::settings::Source>()};}}
{fn f(){let _=protocol::settings::SettingError::Malformed{path:v::<std::path::PathBuf>(),line:v::<usize>(),reason:v::<String>()};}}
{fn f(){let _=protocol::settings::SettingError::Unknown{path:v::<std::path::PathBuf>(),line:v::<usize>(),key:v::<String>(),advice:v::<String>()};}}
{fn f(){let _=protocol::settings::SettingError::Unreadable{path:v::<std::path::PathBuf>(),source:v::<std::io::Error>()};}}
{fn f(){let _=protocol::settings::SettingError::Usage(v());}}
{fn f(){let _=protocol::settings::SettingError::Value{key:v::<String>(),value:v::<String>(),reason:v::<String>(),source_of_value:v::<protocol::settings::Source>()};}}
{fn f(){let _=protocol::settings::Source::Default;}}
{fn f(){let _=protocol::settings::Source::Environment(v::<String>());}}
{fn f(){let _=protocol::settings::Source::File{path:v::<std::path::PathBuf>(),line:v::<usize>()};}}
{fn f(){let _=protocol::settings::Source::Flag(v::<String>());}}
{fn f(){let _=protocol::settings::Source::Preset(v::<&'static str>());}}
{fn f(){let _=protocol::settings::log::LogFormat::Json;}}
{fn f(){let _=protocol::settings::log::LogFormat::Text;}}
{fn f(){let _=protocol::token::Denied{role:v::<protocol::token::Role>(),needed:v::<protocol::token::Role>()};}}
{fn f(){let _=protocol::token::MalformedToken;}}
{fn f(){let _=protocol::token::Role::Admin;}}
{fn f(){let _=protocol::token::Role::Join;}}
{fn f(){let _=protocol::token::Role::Read;}}
{fn f(){let _=protocol::token::Role::Write;}}
{fn f(){let _=protocol::wire::Codec;}}
{fn f(){let _=protocol::wire::ConnectError::Hello{endpoint:v::<protocol::wire::Endpoint>(),source:v::<protocol::wire::HelloError>()};}}
{fn f(){let _=protocol::wire::ConnectError::Io{endpoint:v::<protocol::wire::Endpoint>(),source:v::<std::io::Error>()};}}
{fn f(){let _=protocol::wire::Endpoint::Tcp(v::<String>());}}
{fn f(){let _=protocol::wire::Endpoint::Unix(v::<std::path::PathBuf>());}}
{fn f(){let _=protocol::wire::Grant{role:v::<protocol::token::Role>(),time_left:v::<std::time::Duration>()};}}
{fn f(){let _=protocol::wire::HelloError::Damaged;}}
{fn f(){let _=protocol::wire::HelloError::Io(v::<std::io::Error>());}}
{fn f(){let _=protocol::wire::HelloError::NotOutrigger(v::<[u8;4]>());}}
{fn f(){let _=protocol::wire::HelloError::RefusedByNewerPeer(v::<u8>());}}
{fn f(){let _=protocol::wire::HelloError::RefusedByPeer{refusal:v::<protocol::wire::HelloRefusal>(),theirs:v::<protocol::wire::Hello>()};}}
{fn f(){let _=protocol::wire::HelloError::Refused{refusal:v::<protocol::wire::HelloRefusal>(),theirs:v::<protocol::wire::Hello>()};}}
{fn f(){let _=protocol::wire::HelloError::Timeout;}}
{fn f(){let _=protocol::wire::HelloRefusal::Busy;}}
{fn f(){let _=protocol::wire::HelloRefusal::ForeignCluster;}}
{fn f(){let _=protocol::wire::HelloRefusal::Service;}}
{fn f(){let _=protocol::wire::HelloRefusal::StaleBoot;}}
{fn f(){let _=protocol::wire::HelloRefusal::Unauthenticated;}}
{fn f(){let _=protocol::wire::HelloRefusal::Version;}}
{fn f(){let _=protocol::wire::HelloRefusal::WrongNode;}}
{fn f(){let _=protocol::wire::Hello{service:v::<protocol::wire::Service>(),versions:v::<(u8,u8,)>(),cluster:v::<u128>(),node:v::<u64>(),boot:v::<u64>(),expected:v::<u64>()};}}
{fn f(){let _=protocol::wire::Io::Tcp(v::<protocol::wire::net::TcpStream>());}}
{fn f(){let _=protocol::wire::Io::Tls(v());}}
{fn f(){let _=protocol::wire::Io::Unix(v());}}
{fn f(){let _=protocol::wire::Listener::Tcp(v::<protocol::wire::net::TcpListener>());}}
{fn f(){let _=protocol::wire::Listener::Unix(v());}}
{fn f(){let _=protocol::wire::ServeError::Connection(v::<std::io::Error>());}}
{fn f(){let _=protocol::wire::ServeError::Hello(v::<protocol::wire::HelloError>());}}
{fn f(){let _=protocol::wire::Service::Client;}}
{fn f(){let _=protocol::wire::Service::Health;}}
{fn f(){let _=protocol::wire::Service::Member;}}
{fn f(){let _=protocol::wire::Service::Peer;}}
{fn f(){let _=protocol::wire::Service::StateMachine;}}
{fn f(){let _=raft::command::Command{kind:v::<raft::command::Kind>(),time_ms:v::<u64>(),session:v::<u64>(),sequence:v::<u64>(),acked_below:v::<u64>(),body:v::<bytes::Bytes>()};}}
{fn f(){let _=raft::command::Kind::Apply;}}
{fn f(){let _=raft::command::Kind::CloseSession;}}
{fn f(){let _=raft::command::Kind::Event;}}
{fn f(){let _=raft::command::Kind::Level;}}
{fn f(){let _=raft::command::Kind::Machine;}}
{fn f(){let _=raft::command::Kind::OpenSession;}}
{fn f(){let _=raft::command::Kind::Quarantine;}}
{fn f(){let _=raft::command::Kind::RenewSession;}}
{fn f(){let _=raft::command::Kind::Resume;}}
{fn f(){let _=raft::command::Kind::SetTime;}}
{fn f(){let _=raft::command::Kind::Switch;}}
{fn f(){let _=raft::consensus::AppendOutcome::Accepted{match_index:v::<raft::consensus::Index>()};}}
{fn f(){let _=raft::consensus::AppendOutcome::Rejected{refused_prev:v::<raft::consensus::Index>(),conflict_term:v::<raft::consensus::Term>(),conflict_index:v::<raft::consensus::Index>(),last_index:v::<raft::consensus::Index>()};}}
{fn f(){let _=raft::consensus::AppendRequest{prev:v::<raft::consensus::LogId>(),entries:v::<Vec<raft::consensus::Entry>>(),commit_index:v::<raft::consensus::Index>(),read_seq:v::<u64>(),serves:v::<bool>()};}}
{fn f(){let _=raft::consensus::AppendResponse{outcome:v::<raft::consensus::AppendOutcome>(),read_seq:v::<u64>(),applied:v::<Option<raft::consensus::Index>>()};}}
{fn f(){let _=raft::consensus::BatchNo(v::<u64>());}}
{fn f(){let _=raft::consensus::Config{id:v::<raft::consensus::NodeId>(),seed:v::<u64>(),heartbeat_ticks:v::<u32>(),election_ticks_min:v::<u32>(),election_ticks_max:v::<u32>(),link_lost_ticks_max:v::<u32>(),max_append_bytes:v::<usize>(),window_messages:v::<usize>(),window_bytes:v::<usize>(),log_cache_bytes:v::<usize>(),max_uncommitted_bytes:v::<usize>()};}}
{fn f(){let _=raft::consensus::Entry{id:v::<raft::consensus::LogId>(),payload:v::<raft::consensus::Payload>()};}}
{fn f(){let _=raft::consensus::Envelope{from:v::<raft::consensus::NodeId>(),to:v::<raft::consensus::NodeId>(),term:v::<raft::consensus::Term>(),token:v::<raft::consensus::Token>(),body:v::<raft::consensus::Message>()};}}
{fn f(){let _=raft::consensus::Event::Dropped{from:v::<raft::consensus::NodeId>(),reason:v::<&'static str>()};}}
{fn f(){let _=raft::consensus::Event::LeaderChanged{leader:v::<Option<raft::consensus::NodeId>>(),term:v::<raft::consensus::Term>()};}}
{fn f(){let _=raft::consensus::Event::MembershipChanged{membership:v::<raft::consensus::Membership>(),index:v::<raft::consensus::Index>()};}}
{fn f(){let _=raft::consensus::Event::RoleChanged{role:v::<raft::consensus::RoleName>(),term:v::<raft::consensus::Term>(),reason:v::<&'static str>()};}}
{fn f(){let _=raft::consensus::Fetch{from:v::<raft::consensus::Index>(),to:v::<raft::consensus::Index>()};}}
{fn f(){let _=raft::consensus::HardState{term:v::<raft::consensus::Term>(),vote:v::<Option<raft::consensus::NodeId>>()};}}
{fn f(){let _=raft::consensus::Index(v::<u64>());}}
{fn f(){let _=raft::consensus::Input::Applied(v::<raft::consensus::Index>());}}
{fn f(){let _=raft::consensus::Input::Bootstrap(v::<raft::consensus::Membership>());}}
{fn f(){let _=raft::consensus::Input::Campaign;}}
{fn f(){let _=raft::consensus::Input::ChangeMembership(v::<raft::consensus::MembershipChange>());}}
{fn f(){let _=raft::consensus::Input::Fetched(v::<Vec<raft::consensus::Entry>>());}}
{fn f(){let _=raft::consensus::Input::LinkLost(v::<raft::consensus::NodeId>());}}
{fn f(){let _=raft::consensus::Input::Machine(v::<raft::consensus::MachineState>());}}
{fn f(){let _=raft::consensus::Input::Message(v::<raft::consensus::Envelope>());}}
{fn f(){let _=raft::consensus::Input::PeerUnreachable(v::<raft::consensus::NodeId>());}}
{fn f(){let _=raft::consensus::Input::Propose(v::<Vec<raft::consensus::Proposal>>());}}
{fn f(){let _=raft::consensus::Input::Read(v::<raft::consensus::ReadId>());}}
{fn f(){let _=raft::consensus::Input::SnapshotFailed(v::<raft::consensus::NodeId>());}}
{fn f(){let _=raft::consensus::Input::SnapshotReceived(v::<raft::consensus::SnapshotMeta>());}}
{fn f(){let _=raft::consensus::Input::SnapshotTaken{meta:v::<raft::consensus::SnapshotMeta>(),compact_to:v::<raft::consensus::Index>()};}}
{fn f(){let _=raft::consensus::Input::Synced{batch:v::<raft::consensus::BatchNo>(),hard_state:v::<raft::consensus::HardState>(),last:v::<raft::consensus::LogId>()};}}
{fn f(){let _=raft::consensus::Input::Tick;}}
{fn f(){let _=raft::consensus::Input::Transfer(v::<raft::consensus::NodeId>());}}
{fn f(){let _=raft::consensus::LogId{term:v::<raft::consensus::Term>(),index:v::<raft::consensus::Index>()};}}
{fn f(){let _=raft::consensus::MachineState::Broken{given:v::<raft::consensus::Index>()};}}
{fn f(){let _=raft::consensus::MachineState::Recovering;}}
{fn f(){let _=raft::consensus::MachineState::Works;}}
{fn f(){let _=raft::consensus::MembershipChange{id:v::<raft::consensus::ProposalId>(),based_on:v::<raft::consensus::Index>(),target:v::<raft::consensus::Membership>()};}}
{fn f(){let _=raft::consensus::Membership{voters:v::<std::collections::BTreeSet<raft::consensus::NodeId>>(),outgoing:v::<std::collections::BTreeSet<raft::consensus::NodeId>>(),learners:v::<std::collections::BTreeSet<raft::consensus::NodeId>>(),nodes:v::<std::collections::BTreeMap<raft::consensus::NodeId,raft::consensus::NodeInfo>>()};}}
{fn f(){let _=raft::consensus::Message::Append(v::<raft::consensus::AppendRequest>());}}
{fn f(){let _=raft::consensus::Message::AppendResponse(v::<raft::consensus::AppendResponse>());}}
{fn f(){let _=raft::consensus::Message::InstallSnapshot(v::<raft::consensus::SnapshotMeta>());}}
{fn f(){let _=raft::consensus::Message::PreVote(v::<raft::consensus::VoteRequest>());}}
{fn f(){let _=raft::consensus::Message::PreVoteResponse(v::<raft::consensus::VoteResponse>());}}
{fn f(){let _=raft::consensus::Message::SnapshotResponse(v::<raft::consensus::SnapshotResponse>());}}
{fn f(){let _=raft::consensus::Message::TimeoutNow;}}
{fn f(){let _=raft::consensus::Message::Vote(v::<raft::consensus::VoteRequest>());}}
{fn f(){let _=raft::consensus::Message::VoteResponse(v::<raft::consensus::VoteResponse>());}}
{fn f(){let _=raft::consensus::NodeId(v::<u64>());}}
{fn f(){let _=raft::consensus::NodeInfo{name:v::<String>(),raft_address:v::<String>(),http_address:v::<String>()};}}
{fn f(){let _=raft::consensus::Output{persist:v::<Option<raft::consensus::Persist>>(),messages:v::<Vec<raft::consensus::Envelope>>(),messages_after_sync:v::<Vec<raft::consensus::Envelope>>(),accepted:v::<Vec<(raft::consensus::ProposalId,raft::consensus::LogId,)>>(),refused:v::<Vec<(raft::consensus::ProposalId,raft::consensus::ProposalError,)>>(),ready_index:v::<Option<raft::consensus::Index>>(),reads:v::<Vec<(raft::consensus::ReadId,raft::consensus::Index,)>>(),refused_reads:v::<Vec<(raft::consensus::ReadId,raft::consensus::ProposalError,)>>(),fetch:v::<Vec<raft::consensus::Fetch>>(),install:v::<Option<raft::consensus::SnapshotMeta>>(),compact:v::<Option<raft::consensus::SnapshotMeta>>(),events:v::<Vec<raft::consensus::Event>>()};}}
{fn f(){let _=raft::consensus::Payload::Command(v::<bytes::Bytes>());}}
{fn f(){let _=raft::consensus::Payload::Membership(v::<Box<raft::consensus::Membership>>());}}
{fn f(){let _=raft::consensus::Payload::Noop;}}
{fn f(){let _=raft::consensus::PeerStatus{match_index:v::<raft::consensus::Index>(),silent_ticks:v::<u32>(),caught_up:v::<bool>(),snapshot:v::<Option<raft::consensus::Index>>(),applied:v::<Option<raft::consensus::Index>>()};}}
{fn f(){let _=raft::consensus::Persist{batch:v::<raft::consensus::BatchNo>(),hard_state:v::<Option<raft::consensus::HardState>>(),truncate_from:v::<Option<raft::consensus::Index>>(),append:v::<Vec<raft::consensus::Entry>>(),commit_index:v::<raft::consensus::Index>()};}}
{fn f(){let _=raft::consensus::ProposalError::Busy;}}
{fn f(){let _=raft::consensus::ProposalError::ChangeInProgress;}}
{fn f(){let _=raft::consensus::ProposalError::InvalidChange;}}
{fn f(){let _=raft::consensus::ProposalError::NotLeader{leader:v::<Option<raft::consensus::NodeId>>()};}}
{fn f(){let _=raft::consensus::ProposalError::NotReady;}}
{fn f(){let _=raft::consensus::ProposalError::StaleChange;}}
{fn f(){let _=raft::consensus::ProposalId(v::<u64>());}}
{fn f(){let _=raft::consensus::Proposal{id:v::<raft::consensus::ProposalId>(),command:v::<bytes::Bytes>()};}}
{fn f(){let _=raft::consensus::Raft::Candidate(v());}}
{fn f(){let _=raft::consensus::Raft::Follower(v());}}
{fn f(){let _=raft::consensus::Raft::Leader(v());}}
{fn f(){let _=raft::consensus::Raft::PreCandidate(v());}}
{fn f(){let _=raft::consensus::ReadId(v::<u64>());}}
{fn f(){let _=raft::consensus::Restored{hard_state:v::<raft::consensus::HardState>(),base:v::<Option<raft::consensus::SnapshotMeta>>(),snapshot:v::<Option<raft::consensus::SnapshotMeta>>(),terms:v::<Vec<(raft::consensus::Index,raft::consensus::Term,)>>(),last:v::<raft::consensus::LogId>(),memberships:v::<Vec<(raft::consensus::Index,raft::consensus::Membership,)>>(),commit_index:v::<raft::consensus::Index>(),tail:v::<Vec<raft::consensus::Entry>>()};}}
{fn f(){let _=raft::consensus::RoleName::Candidate;}}
{fn f(){let _=raft::consensus::RoleName::Follower;}}
{fn f(){let _=raft::consensus::RoleName::Leader;}}
{fn f(){let _=raft::consensus::RoleName::PreCandidate;}}
{fn f(){let _=raft::consensus::SnapshotMeta{last:v::<raft::consensus::LogId>(),membership:v::<raft::consensus::Membership>(),membership_index:v::<raft::consensus::Index>()};}}
{fn f(){let _=raft::consensus::SnapshotResponse{installed:v::<Option<raft::consensus::LogId>>()};}}
{fn f(){let _=raft::consensus::Status{id:v::<raft::consensus::NodeId>(),role:v::<raft::consensus::RoleName>(),term:v::<raft::consensus::Term>(),leader:v::<Option<raft::consensus::NodeId>>(),commit_index:v::<raft::consensus::Index>(),first_index:v::<raft::consensus::Index>(),last:v::<raft::consensus::LogId>(),snapshot_index:v::<raft::consensus::Index>(),membership:v::<raft::consensus::Membership>(),membership_index:v::<raft::consensus::Index>(),membership_committed:v::<bool>(),leader_ready:v::<bool>(),machine:v::<raft::consensus::MachineState>(),leader_serves:v::<bool>(),peers:v::<Vec<(raft::consensus::NodeId,raft::consensus::PeerStatus,)>>(),transferring_to:v::<Option<raft::consensus::NodeId>>()};}}
{fn f(){let _=raft::consensus::Term(v::<u64>());}}
{fn f(){let _=raft::consensus::Token(v::<u64>());}}
{fn f(){let _=raft::consensus::VoteRequest{last:v::<raft::consensus::LogId>(),transfer:v::<bool>()};}}
{fn f(){let _=raft::consensus::VoteResponse{asked_term:v::<raft::consensus::Term>(),granted:v::<bool>()};}}
{fn f(){let _=raft::counters::Queries{answered:v(),failed:v()};}}
{fn f(){let _=raft::counters::Submits{applied:v(),refused_by_machine:v(),refused:v(),committed:v(),unknown:v()};}}
{fn f(){let _=raft::fatal::FatalError::Identity(v::<raft::membership::identity::IdentityError>());}}
{fn f(){let _=raft::fatal::FatalError::Missing{path:v::<std::path::PathBuf>()};}}
{fn f(){let _=raft::fatal::FatalError::OtherCluster(v::<raft::fatal::OtherCluster>());}}
{fn f(){let _=raft::fatal::FatalError::Read(v::<raft::wal::ReadError>());}}
{fn f(){let _=raft::fatal::FatalError::Refused(v::<raft::membership::starts::Proof>());}}
{fn f(){let _=raft::fatal::FatalError::Snapshot(v::<raft::snapshots::storage::SnapshotDamage>());}}
{fn f(){let _=raft::fatal::FatalError::TooSlow;}}
{fn f(){let _=raft::fatal::FatalError::Write(v::<raft::wal::WriteError>());}}
{fn f(){let _=raft::membership::autopilot::GossipMember{node:v::<raft::consensus::NodeId>(),alive:v::<bool>(),left:v::<bool>(),info:v::<raft::consensus::NodeInfo>()};}}
{fn f(){let _=raft::membership::autopilot::LeaveAnswer::Out{index:v::<u64>()};}}
{fn f(){let _=raft::membership::autopilot::LeaveAnswer::Pending;}}
{fn f(){let _=raft::membership::autopilot::LeaveAnswer::Refused{reason:v::<String>()};}}
{fn f(){let _=raft::membership::autopilot::Policy{target_voters:v::<usize>(),max_learners:v::<usize>(),min_voters:v::<usize>(),promote_after_ticks:v::<u64>(),dead_after_ticks:v::<u64>(),leave_request_ticks:v::<u64>(),settle_ticks:v::<u64>(),silent_ticks:v::<u32>()};}}
{fn f(){let _=raft::membership::identity::IdentityError::Damaged{path:v::<std::path::PathBuf>(),what:v::<String>()};}}
{fn f(){let _=raft::membership::identity::IdentityError::ForeignCluster{ours:v::<u128>(),theirs:v::<u128>()};}}
{fn f(){let _=raft::membership::identity::IdentityError::Io{path:v::<std::path::PathBuf>(),source:v::<std::io::Error>()};}}
{fn f(){let _=raft::membership::identity::IdentityError::Locked{path:v::<std::path::PathBuf>()};}}
{fn f(){let _=raft::membership::identity::IdentityError::LogMissing{path:v::<std::path::PathBuf>(),node:v::<raft::consensus::NodeId>()};}}
{fn f(){let _=raft::membership::identity::IdentityError::LogOfAnother{path:v::<std::path::PathBuf>()};}}
{fn f(){let _=raft::membership::identity::IdentityError::OtherFormat{path:v::<std::path::PathBuf>(),format:v::<u32>()};}}
{fn f(){let _=raft::membership::identity::Identity{node:v::<raft::consensus::NodeId>(),boot:v::<u64>(),cluster:v::<Option<u128>>(),founding:v::<bool>()};}}
{fn f(){let _=raft::membership::peer_list::Difference{id:v::<usize>(),ours:v::<String>(),theirs:v::<String>()};}}
{fn f(){let _=raft::membership::peer_list::PeerListError::Doubled(v::<String>());}}
{fn f(){let _=raft::membership::peer_list::PeerListError::Empty;}}
{fn f(){let _=raft::membership::peer_list::PeerListError::Malformed(v());}}
{fn f(){let _=raft::membership::peer_list::PeerListError::NoAddress(v::<String>());}}
{fn f(){let _=raft::membership::peer_list::PeerListError::NoSuchId{peers:v::<usize>()};}}
{fn f(){let _=raft::membership::peer_list::PeerListError::TooLong;}}
{fn f(){let _=raft::membership::peer_list::PeerListError::TooMany(v::<usize>());}}
{fn f(){let _=raft::membership::peer_list::PeerListError::Uneven{peers:v::<usize>(),apis:v::<usize>()};}}
{fn f(){let _=raft::membership::peer_list::PeerListError::Unreadable(v::<std::io::Error>());}}
{fn f(){let _=raft::membership::starts::Proof::Differs;}}
{fn f(){let _=raft::membership::starts::Proof::LeftBehind;}}
{fn f(){let _=raft::membership::starts::Proof::LostEntry(v::<raft::consensus::LogId>());}}
{fn f(){let _=raft::membership::starts::Proof::OtherStart;}}
{fn f(){let _=raft::membership::starts::Proof::RunsTwice;}}
{fn f(){let _=raft::membership::starts::Start{boot:v::<u64>(),number:v::<u64>()};}}
{fn f(){let _=raft::membership::starts::Testimony{start:v::<Option<raft::membership::starts::Start>>(),acknowledged:v::<raft::consensus::LogId>(),twin:v::<Option<raft::membership::starts::Start>>()};}}
{fn f(){let _=raft::network::connection_limits::ConnectionLimits{clients:v::<usize>(),http:v::<usize>(),unauthenticated:v::<usize>()};}}
{fn f(){let _=raft::network::forward::Failure::Lost(v::<String>());}}
{fn f(){let _=raft::network::forward::Failure::NotLeader(v::<Option<protocol::client::LeaderHint>>());}}
{fn f(){let _=raft::network::gossip_link::GossipView{member:v::<std::sync::Arc<str>>(),members:v::<std::sync::Arc<[protocol::client::MemberStatus]>>(),seeds_tried:v::<bool>()};}}
{fn f(){let _=raft::network::leaving::Leaver{leaving:v::<std::sync::Arc<raft::network::leaving::Leaving>>(),node:v::<std::sync::Arc<raft::membership::node::Node>>(),inbox:v(),routes:v::<tokio::sync::watch::Receiver<raft::network::peers::Routes>>(),member:v::<Option<protocol::wire::Endpoint>>(),limit:v::<std::time::Duration>()};}}
{fn f(){let _=raft::network::peer_contract::Answers{outcomes:v::<Vec<(usize,raft::network::peer_contract::ForwardResponse,)>>(),rest:v::<Option<u64>>()};}}
{fn f(){let _=raft::network::peer_contract::AppendEntries{term:v::<raft::consensus::Term>(),prev:v::<raft::consensus::LogId>(),commit_index:v::<u64>(),read_seq:v::<u64>(),entries:v::<bytes::Bytes>(),serves:v::<bool>()};}}
{fn f(){let _=raft::network::peer_contract::Ballot{term:v::<raft::consensus::Term>(),request:v::<raft::consensus::VoteRequest>()};}}
{fn f(){let _=raft::network::peer_contract::Forward::ChangeSession(v::<protocol::client::ChangeSession>());}}
{fn f(){let _=raft::network::peer_contract::Forward::Leave;}}
{fn f(){let _=raft::network::peer_contract::Forward::OpenSession{nonce:v::<u64>(),ttl_ms:v::<u64>()};}}
{fn f(){let _=raft::network::peer_contract::Forward::Operate(v::<protocol::client::operation::Operation>());}}
{fn f(){let _=raft::network::peer_contract::Forward::Query(v::<protocol::client::Query>());}}
{fn f(){let _=raft::network::peer_contract::Forward::Submit(v::<protocol::client::Submit>());}}
{fn f(){let _=raft::network::peer_contract::ForwardResponse::Leave(v::<Result<raft::membership::autopilot::LeaveAnswer,protocol::client::operation::OperationError>>());}}
{fn f(){let _=raft::network::peer_contract::ForwardResponse::Operate(v::<Result<protocol::client::operation::OperationOutcome,protocol::client::operation::OperationError>>());}}
{fn f(){let _=raft::network::peer_contract::ForwardResponse::Query(v::<Result<protocol::client::Answer,protocol::client::QueryError>>());}}
{fn f(){let _=raft::network::peer_contract::ForwardResponse::Submit(v::<Result<protocol::client::Submitted,protocol::client::SubmitError>>());}}
{fn f(){let _=raft::network::peer_contract::Greeting{start:v::<raft::membership::starts::Start>(),is_refused:v::<bool>(),acknowledged:v::<raft::consensus::LogId>(),about_you:v::<raft::membership::starts::Testimony>(),starts:v::<Vec<(raft::consensus::NodeId,raft::membership::starts::Start,)>>(),clock_ms:v::<u64>(),majority:v::<raft::network::peer_contract::Majority>(),level:v::<protocol::level::LevelStatus>(),program:v::<raft::pipeline::switches::Standing>(),findings:v::<Option<raft::pipeline::digest_commits::Findings>>(),raised:v::<Option<(raft::pipeline::digest_commits::Raised,String,)>>(),effects:v::<Option<protocol::client::effects::EffectsStatus>>(),mark:v::<Option<raft::pipeline::digest_entries::AgedMark>>(),etcd_url:v::<Option<String>>(),lack_of_room:v::<Option<String>>()};}}
{fn f(){let _=raft::network::peer_contract::InstallSnapshot{term:v::<raft::consensus::Term>(),meta:v::<raft::consensus::SnapshotMeta>()};}}
{fn f(){let _=raft::network::peer_contract::Majority{leader:v::<Option<raft::consensus::NodeId>>(),is_stalled:v::<bool>(),is_behind:v::<bool>(),missing:v::<Vec<raft::consensus::NodeId>>()};}}
{fn f(){let _=raft::network::peer_contract::PeerServiceRequest::AppendEntries{request:v::<raft::network::peer_contract::AppendEntries>()};}}
{fn f(){let _=raft::network::peer_contract::PeerServiceRequest::ForwardRest{ticket:v::<u64>()};}}
{fn f(){let _=raft::network::peer_contract::PeerServiceRequest::Forward{batch:v::<Vec<(raft::network::peer_contract::Forward,u32,)>>()};}}
{fn f(){let _=raft::network::peer_contract::PeerServiceRequest::Greet{greeting:v::<raft::network::peer_contract::Greeting>()};}}
{fn f(){let _=raft::network::peer_contract::PeerServiceRequest::InstallSnapshot{request:v::<raft::network::peer_contract::InstallSnapshot>()};}}
{fn f(){let _=raft::network::peer_contract::PeerServiceRequest::OfferSnapshot{offer:v::<raft::network::peer_contract::SnapshotOffer>()};}}
{fn f(){let _=raft::network::peer_contract::PeerServiceRequest::PreVote{request:v::<raft::network::peer_contract::Ballot>()};}}
{fn f(){let _=raft::network::peer_contract::PeerServiceRequest::RequestVote{request:v::<raft::network::peer_contract::Ballot>()};}}
{fn f(){let _=raft::network::peer_contract::PeerServiceRequest::TimeoutNow{term:v::<raft::consensus::Term>()};}}
{fn f(){let _=raft::network::peer_contract::PeerServiceRequest::WriteSnapshot{piece:v::<raft::network::peer_contract::SnapshotPiece>()};}}
{fn f(){let _=raft::network::peer_contract::PeerServiceResponse::AppendEntries(v::<raft::network::peer_contract::AppendReply>());}}
{fn f(){let _=raft::network::peer_contract::PeerServiceResponse::Forward(v::<raft::network::peer_contract::Answers>());}}
{fn f(){let _=raft::network::peer_contract::PeerServiceResponse::ForwardRest(v::<raft::network::peer_contract::Answers>());}}
{fn f(){let _=raft::network::peer_contract::PeerServiceResponse::Greet(v::<raft::network::peer_contract::Greeting>());}}
{fn f(){let _=raft::network::peer_contract::PeerServiceResponse::InstallSnapshot(v::<raft::network::peer_contract::InstallReply>());}}
{fn f(){let _=raft::network::peer_contract::PeerServiceResponse::OfferSnapshot(v::<Result<u64,raft::network::peer_contract::SnapshotRefusal>>());}}
{fn f(){let _=raft::network::peer_contract::PeerServiceResponse::PreVote(v::<raft::network::peer_contract::BallotReply>());}}
{fn f(){let _=raft::network::peer_contract::PeerServiceResponse::RequestVote(v::<raft::network::peer_contract::BallotReply>());}}
{fn f(){let _=raft::network::peer_contract::PeerServiceResponse::TimeoutNow(v::<()>());}}
{fn f(){let _=raft::network::peer_contract::PeerServiceResponse::WriteSnapshot(v::<Result<u64,raft::network::peer_contract::SnapshotRefusal>>());}}
{fn f(){let _=raft::network::peer_contract::SnapshotOffer{term:v::<raft::consensus::Term>(),id:v::<u128>(),meta:v::<raft::consensus::SnapshotMeta>(),bytes:v::<u64>()};}}
{fn f(){let _=raft::network::peer_contract::SnapshotPiece{term:v::<raft::consensus::Term>(),id:v::<u128>(),offset:v::<u64>(),bytes:v::<bytes::Bytes>()};}}
{fn f(){let _=raft::network::peer_contract::SnapshotRefusal::Bad{reason:v::<String>()};}}
{fn f(){let _=raft::network::peer_contract::SnapshotRefusal::NoRoom{reason:v::<String>()};}}
{fn f(){let _=raft::network::peer_contract::SnapshotRefusal::Storage{reason:v::<String>()};}}
{fn f(){let _=raft::network::peer_contract::SnapshotRefusal::Superseded;}}
{fn f(){let _=raft::network::peer_contract::SnapshotRefusal::WrongOffset{have:v::<u64>(),got:v::<u64>()};}}
{fn f(){let _=raft::network::peer_search::PeerSearch{list:v::<raft::membership::peer_list::PeerList>(),node:v::<std::sync::Arc<raft::membership::node::Node>>(),gossip_view:v::<tokio::sync::watch::Sender<raft::network::gossip_link::GossipView>>(),inbox:v(),callers:v()};}}
{fn f(){let _=raft::network::peers::Route{address:v::<String>(),forwards:v()};}}
{fn f(){let _=raft::network::server::Shared{node:v::<std::sync::Arc<raft::membership::node::Node>>(),inbox:v(),routes:v::<tokio::sync::watch::Receiver<raft::network::peers::Routes>>(),commits:v::<tokio::sync::watch::Receiver<raft::pipeline::digest_commits::CommitsStatus>>(),machine:v::<tokio::sync::watch::Receiver<raft::pipeline::machine_link::KnownMachine>>(),gossip_view:v::<tokio::sync::watch::Receiver<raft::network::gossip_link::GossipView>>(),leader:v::<tokio::sync::watch::Receiver<Option<raft::consensus::NodeId>>>(),committed:v::<tokio::sync::watch::Receiver<raft::consensus::Index>>(),introductions:v::<raft::network::peer_search::Introductions>(),leaving:v::<std::sync::Arc<raft::network::leaving::Leaving>>(),snapshot_requests:v(),receiver:v::<std::sync::Arc<raft::snapshots::transfer::Receiver>>(),session_openings:v(),election_timeout:v::<std::time::Duration>(),tick:v::<std::time::Duration>(),request_timeout:v::<std::time::Duration>(),fsync:v::<bool>(),access:v::<raft::settings::ClientAccess>(),key_file:v::<protocol::keys::KeyFile>(),metrics:v::<std::sync::Arc<raft::counters::Metrics>>(),watchers:v::<std::sync::Arc<raft::network::server::Watchers>>(),last_overview:v::<std::sync::Arc<raft::network::server::LastOverview>>(),quota_bytes:v::<Option<u64>>()};}}
{fn f(){let _=raft::pipeline::digest_commits::CaptureRefused::Late{last_index:v::<raft::consensus::Index>(),at_least:v::<raft::consensus::Index>()};}}
{fn f(){let _=raft::pipeline::digest_commits::CaptureRefused::Superseded;}}
{fn f(){let _=raft::pipeline::digest_commits::Capture{at_least:v::<raft::consensus::Index>(),reply:v::<raft::pipeline::Reply<Result<raft::session::SessionTable,raft::pipeline::digest_commits::CaptureRefused>>>()};}}
{fn f(){let _=raft::pipeline::digest_commits::CommitsEvent::Capture(v::<raft::pipeline::digest_commits::Capture>());}}
{fn f(){let _=raft::pipeline::digest_commits::CommitsEvent::Machine(v::<raft::pipeline::digest_commits::MachineEvent>());}}
{fn f(){let _=raft::pipeline::digest_commits::CommitsStatus{applied:v::<raft::consensus::Index>(),machine:v::<std::sync::Arc<str>>(),stall:v::<Option<std::sync::Arc<str>>>(),poison:v::<Option<raft::consensus::Index>>(),highest_applied:v::<raft::consensus::Index>(),cluster_machine:v::<std::sync::Arc<str>>(),versions:v::<raft::pipeline::digest_commits::Versions>(),level:v::<protocol::level::Level>()};}}
{fn f(){let _=raft::pipeline::digest_commits::Findings{seen:v::<raft::consensus::Index>(),is_due:v::<bool>(),is_busy:v::<bool>(),differs:v::<bool>(),checksums:v::<Vec<(raft::consensus::Index,u64,)>>()};}}
{fn f(){let _=raft::pipeline::digest_commits::MachineCall{attachment:v::<u64>(),task:v::<raft::pipeline::digest_commits::MachineTask>()};}}
{fn f(){let _=raft::pipeline::digest_commits::MachineEvent::Alive;}}
{fn f(){let _=raft::pipeline::digest_commits::MachineEvent::AnsweredSome{call:v::<u64>(),results:v::<Vec<protocol::machine::CommandResult>>()};}}
{fn f(){let _=raft::pipeline::digest_commits::MachineEvent::Answered{query:v::<u64>(),result:v::<protocol::machine::CommandResult>()};}}
{fn f(){let _=raft::pipeline::digest_commits::MachineEvent::Applied{results:v::<Vec<protocol::machine::CommandResult>>()};}}
{fn f(){let _=raft::pipeline::digest_commits::MachineEvent::Attached{attachment:v::<u64>(),applied:v::<raft::consensus::LogId>(),name:v::<String>(),version:v::<String>()};}}
{fn f(){let _=raft::pipeline::digest_commits::MachineEvent::Checksum{index:v::<raft::consensus::Index>(),checksum:v::<Result<u64,String>>()};}}
{fn f(){let _=raft::pipeline::digest_commits::MachineEvent::Detached{reason:v::<String>(),poison:v::<Option<raft::consensus::Index>>()};}}
{fn f(){let _=raft::pipeline::digest_commits::MachineEvent::Restored{applied:v::<raft::consensus::LogId>()};}}
{fn f(){let _=raft::pipeline::digest_commits::MachineEvent::Reviewed(v::<Box<protocol::machine::agenda::Report>>());}}
{fn f(){let _=raft::pipeline::digest_commits::MachineTask::Apply{first:v::<raft::consensus::Index>(),entries:v::<protocol::machine::entries::EntryBlob>()};}}
{fn f(){let _=raft::pipeline::digest_commits::MachineTask::Checksum(v::<raft::consensus::Index>());}}
{fn f(){let _=raft::pipeline::digest_commits::MachineTask::Discard(v::<String>());}}
{fn f(){let _=raft::pipeline::digest_commits::MachineTask::Queries{call:v::<u64>(),read_index:v::<raft::consensus::Index>(),queries:v::<Vec<bytes::Bytes>>()};}}
{fn f(){let _=raft::pipeline::digest_commits::MachineTask::Query{query:v::<u64>(),read_index:v::<raft::consensus::Index>(),bytes:v::<bytes::Bytes>(),time_ms:v::<Option<u64>>()};}}
{fn f(){let _=raft::pipeline::digest_commits::MachineTask::Refuse(v::<String>());}}
{fn f(){let _=raft::pipeline::digest_commits::MachineTask::Restore(v::<raft::consensus::SnapshotMeta>());}}
{fn f(){let _=raft::pipeline::digest_commits::MachineTask::Review(v::<protocol::machine::agenda::Review>());}}
{fn f(){let _=raft::pipeline::digest_commits::Raised{entry:v::<raft::consensus::Index>(),version:v::<Option<protocol::machine::versions::Version>>()};}}
{fn f(){let _=raft::pipeline::digest_commits::Versions{needed:v::<Option<protocol::machine::versions::Version>>(),current:v::<Option<protocol::machine::versions::Version>>(),needs_snapshot:v::<bool>()};}}
{fn f(){let _=raft::pipeline::digest_entries::AgedMark{age_ms:v::<u64>(),index:v::<raft::consensus::Index>()};}}
{fn f(){let _=raft::pipeline::digest_entries::Condition{failure:v::<Option<String>>(),is_leader_behind:v::<bool>(),refusal:v::<Option<raft::membership::starts::Proof>>(),may_start_over:v::<bool>(),working_voters:v::<usize>(),missing:v::<Vec<String>>(),clocks_agree:v::<bool>(),clocks:v::<Vec<(raft::consensus::NodeId,String,i64,)>>(),time_set_back_at:v::<Option<raft::consensus::Index>>(),level:v::<protocol::level::LevelStatus>(),level_waits_for:v::<Vec<(String,Option<protocol::level::Level>,)>>(),halt:v::<Option<String>>(),program:v::<protocol::machine::versions::ProgramStatus>(),copies:v::<raft::pipeline::digest_entries::Verdicts>(),skipped:v::<Option<String>>(),effects:v::<Option<protocol::client::effects::EffectsStatus>>(),wake_at_ms:v::<Option<u64>>(),no_room:v::<Option<String>>()};}}
{fn f(){let _=raft::pipeline::digest_entries::CopyAge{steady_ms:v::<u64>(),reached:v::<Option<raft::pipeline::digest_entries::AgedMark>>()};}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesActions{persist:v::<Vec<raft::consensus::Persist>>(),send:v::<Vec<raft::consensus::Envelope>>(),fetch:v::<Vec<(raft::pipeline::digest_entries::FetchFor,raft::consensus::Fetch,usize,)>>(),compaction_index:v::<Option<raft::consensus::Index>>(),weigh_after:v::<Option<raft::consensus::Index>>(),compact:v::<Vec<(usize,raft::consensus::SnapshotMeta,)>>(),events:v::<Vec<raft::consensus::Event>>(),machine:v::<Option<raft::consensus::MachineState>>(),installed:v::<u64>(),taken:v::<Vec<raft::consensus::Entry>>()};}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::Bootstrap(v::<raft::consensus::Membership>());}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::Campaign{timeout_ticks:v::<u64>(),reply:v::<raft::pipeline::Reply<raft::pipeline::leadership_transfer::TransferOutcome>>()};}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::CompactionIndex(v::<raft::consensus::Index>());}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::Compare{asks:v::<bool>(),reply:v::<raft::pipeline::Reply<(protocol::client::health::Comparison,bool,)>>()};}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::Condition(v::<raft::pipeline::Reply<raft::pipeline::digest_entries::Condition>>());}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::CopyAge(v::<raft::pipeline::Reply<raft::pipeline::digest_entries::CopyAge>>());}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::Describe{index:v::<raft::consensus::Index>(),reply:v::<raft::pipeline::Reply<Option<raft::consensus::SnapshotMeta>>>()};}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::Drain;}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::EffectDropped(v::<protocol::machine::agenda::Position>());}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::Effects(v::<protocol::client::effects::EffectsRequest>(),v::<raft::pipeline::Reply<Result<protocol::client::effects::EffectsAnswer,String>>>());}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::EtcdUrls(v::<raft::pipeline::Reply<std::collections::BTreeMap<raft::consensus::NodeId,String>>>());}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::FeedGone;}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::Fetched{purpose:v::<raft::pipeline::digest_entries::FetchFor>(),entries:v::<Vec<raft::consensus::Entry>>()};}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::GossipMembers(v::<std::sync::Arc<Vec<raft::membership::autopilot::GossipMember>>>());}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::Greet{peer:v::<raft::consensus::NodeId>(),heard:v::<Option<Box<raft::pipeline::digest_entries::Heard>>>(),reply:v::<raft::pipeline::Reply<raft::pipeline::digest_entries::Greeted>>()};}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::LacksRoom(v::<Option<String>>());}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::Leave{node:v::<raft::consensus::NodeId>(),reply:v::<raft::pipeline::Reply<Result<raft::membership::autopilot::LeaveAnswer,Option<raft::consensus::NodeId>>>>()};}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::LinkLost(v::<raft::consensus::NodeId>());}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::OwnFiles(v::<Option<Box<raft::pipeline::machine_link::versions::OwnFiles>>>());}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::PeerMessage(v::<raft::consensus::Envelope>());}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::PeerRequest{question:v::<raft::consensus::Envelope>(),reply:v()};}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::PeerUnreachable(v::<raft::consensus::NodeId>());}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::Proven(v::<raft::pipeline::digest_entries::Mark>());}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::QueryCopy{query:v::<bytes::Bytes>(),index:v::<raft::consensus::Index>(),timeout_ticks:v::<u64>(),backlog:v::<raft::network::backlog::Backlog>(),reply:v::<raft::pipeline::Reply<raft::pipeline::QueryOutcome>>()};}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::Query{query:v::<bytes::Bytes>(),timeout_ticks:v::<u64>(),backlog:v::<raft::network::backlog::Backlog>(),reply:v::<raft::pipeline::Reply<raft::pipeline::QueryOutcome>>()};}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::ReadLog{from:v::<raft::consensus::Index>(),reply:v::<raft::pipeline::Reply<Result<Vec<raft::consensus::Entry>,raft::consensus::Index>>>()};}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::SnapshotFailed(v::<raft::consensus::NodeId>());}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::SnapshotReceived{meta:v::<raft::consensus::SnapshotMeta>(),session_table:v::<Box<raft::session::SessionTable>>()};}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::SnapshotTaken{meta:v::<raft::consensus::SnapshotMeta>(),oldest:v::<raft::consensus::Index>()};}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::Status(v());}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::Submit(v::<raft::pipeline::digest_entries::Submission>());}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::Synced{batch:v::<raft::consensus::BatchNo>(),hard_state:v::<raft::consensus::HardState>(),last:v::<raft::consensus::LogId>()};}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::Tick;}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::TransferLeadership{target:v::<Option<raft::consensus::NodeId>>(),timeout_ticks:v::<u64>(),reply:v::<raft::pipeline::Reply<raft::pipeline::leadership_transfer::TransferOutcome>>()};}}
{fn f(){let _=raft::pipeline::digest_entries::FetchFor::Client;}}
{fn f(){let _=raft::pipeline::digest_entries::FetchFor::Core;}}
{fn f(){let _=raft::pipeline::digest_entries::FetchFor::Feed;}}
{fn f(){let _=raft::pipeline::digest_entries::Greeted{greeting:v::<raft::network::peer_contract::Greeting>(),steady_ms:v::<u64>(),is_trusted:v::<bool>()};}}
{fn f(){let _=raft::pipeline::digest_entries::Heard{greeting:v::<raft::network::peer_contract::Greeting>(),turn:v::<raft::pipeline::digest_entries::Turn>(),connection:v()};}}
{fn f(){let _=raft::pipeline::digest_entries::Mark{steady_ms:v::<u64>(),index:v::<raft::consensus::Index>()};}}
{fn f(){let _=raft::pipeline::digest_entries::Submission{kind:v::<raft::command::Kind>(),session:v::<u64>(),sequence:v::<u64>(),acked_below:v::<u64>(),body:v::<bytes::Bytes>(),timeout_ticks:v::<u64>(),reply:v::<raft::pipeline::Reply<raft::pipeline::SubmitOutcome>>()};}}
{fn f(){let _=raft::pipeline::digest_entries::Turn::Answer(v::<u64>());}}
{fn f(){let _=raft::pipeline::digest_entries::Turn::First;}}
{fn f(){let _=raft::pipeline::digest_entries::Turn::Later;}}
{fn f(){let _=raft::pipeline::digest_entries::Verdicts{difference:v::<Option<String>>(),rebuilt:v::<Option<String>>(),split:v::<Option<String>>(),outvoted_at:v::<Option<raft::consensus::Index>>()};}}
{fn f(){let _=raft::pipeline::entries::MalformedEntries{offset:v::<usize>(),what:v::<&'static str>()};}}
{fn f(){let _=raft::pipeline::machine_link::RaftIdentity{cluster:v::<u128>(),node:v::<raft::consensus::NodeId>(),boot:v::<u64>()};}}
{fn f(){let _=raft::pipeline::machine_link::SourceError::Damaged(v::<String>());}}
{fn f(){let _=raft::pipeline::machine_link::SourceError::Unavailable(v::<String>());}}
{fn f(){let _=raft::pipeline::machine_link::versions::OwnFiles{report:v::<protocol::machine::versions::Report>(),trial:v::<Option<raft::pipeline::machine_link::versions::Trial>>()};}}
{fn f(){let _=raft::pipeline::machine_link::versions::Trial{offer:v::<protocol::machine::versions::Offer>(),replaces:v::<protocol::machine::versions::Version>(),outcome:v::<Result<(),String>>()};}}
{fn f(){let _=raft::pipeline::pending::Waiting{reply:v::<raft::pipeline::Reply<raft::pipeline::SubmitOutcome>>(),expires:v::<u64>(),ticket:v::<raft::counters::Ticket>(),command_id:v::<Option<protocol::client::CommandId>>(),checksum:v::<u32>()};}}
{fn f(){let _=raft::pipeline::switches::Standing{running:v::<Option<protocol::machine::versions::Version>>(),wish:v::<Option<raft::pipeline::switches::Wish>>(),poison:v::<Option<raft::consensus::Index>>(),applied:v::<raft::consensus::Index>()};}}
{fn f(){let _=raft::pipeline::switches::Wish{version:v::<protocol::machine::versions::Version>(),replaces:v::<Option<protocol::machine::versions::Version>>(),recompute:v::<bool>()};}}
{fn f(){let _=raft::process::RunError::Discontinuous(v::<raft::snapshots::continuity::LogSnapshotMismatch>());}}
{fn f(){let _=raft::process::RunError::Identity(v::<raft::membership::identity::IdentityError>());}}
{fn f(){let _=raft::process::RunError::Key(v::<protocol::keys::KeyFileError>());}}
{fn f(){let _=raft::process::RunError::Listen(v::<std::io::Error>());}}
{fn f(){let _=raft::process::RunError::LoadItself;}}
{fn f(){let _=raft::process::RunError::LoadNode{directory:v::<std::path::PathBuf>(),source:v::<Box<raft::process::RunError>>()};}}
{fn f(){let _=raft::process::RunError::LoadOverLog{directory:v::<std::path::PathBuf>()};}}
{fn f(){let _=raft::process::RunError::Load{file:v::<std::path::PathBuf>(),source:v::<raft::snapshots::storage::SnapshotError>()};}}
{fn f(){let _=raft::process::RunError::Log(v::<raft::wal::OpenError>());}}
{fn f(){let _=raft::process::RunError::LogFailed(v::<raft::fatal::FatalError>());}}
{fn f(){let _=raft::process::RunError::NothingToLoad;}}
{fn f(){let _=raft::process::RunError::OtherCluster(v::<raft::fatal::OtherCluster>());}}
{fn f(){let _=raft::process::RunError::Panic(v::<String>());}}
{fn f(){let _=raft::process::RunError::ReadyFile{path:v::<String>(),source:v::<std::io::Error>()};}}
{fn f(){let _=raft::process::RunError::Refused(v::<raft::membership::starts::Proof>());}}
{fn f(){let _=raft::process::RunError::SessionTable{snapshot:v::<raft::consensus::LogId>(),source:v::<raft::session::SessionTableError>()};}}
{fn f(){let _=raft::process::RunError::Shortage(v::<String>());}}
{fn f(){let _=raft::process::RunError::SnapshotDamaged(v::<raft::snapshots::storage::SnapshotDamage>());}}
{fn f(){let _=raft::process::RunError::Snapshots(v::<raft::snapshots::storage::SnapshotError>());}}
{fn f(){let _=raft::process::RunError::StartedWithoutLoad{directory:v::<std::path::PathBuf>()};}}
{fn f(){let _=raft::process::RunError::System(v::<std::io::Error>());}}
{fn f(){let _=raft::process::RunError::UnfinishedLoad{directory:v::<std::path::PathBuf>()};}}
{fn f(){let _=raft::process::RunMode::Leave;}}
{fn f(){let _=raft::process::RunMode::Run;}}
{fn f(){let _=raft::process::RunMode::Stop;}}
{fn f(){let _=raft::process::StorageOptions{wal:v::<std::path::PathBuf>(),snapshots:v::<std::path::PathBuf>(),cluster:v::<Option<u128>>(),keep_snapshots:v::<usize>(),log:v::<raft::wal::Options>()};}}
{fn f(){let _=raft::process::Stored{wal:v::<raft::wal::Wal>(),restored:v::<raft::consensus::Restored>(),store:v::<raft::snapshots::storage::Store>(),session_table:v::<Option<raft::session::SessionTable>>()};}}
{fn f(){let _=raft::process::tasks::PipelineTask{stage:v::<raft::pipeline::digest_entries::DigestEntries>(),inbox:v(),synced:v::<tokio::sync::watch::Receiver<raft::process::tasks::Synced>>(),log:v::<raft::wal::Writer>(),peers:v::<raft::network::peers::Peers>(),senders:v::<raft::snapshots::transfer::Senders>(),keep_trailing_bytes:v::<u64>(),commits:v(),calls:v(),status:v::<tokio::sync::watch::Sender<raft::pipeline::digest_commits::CommitsStatus>>(),leader:v::<tokio::sync::watch::Sender<Option<raft::consensus::NodeId>>>(),committed:v::<tokio::sync::watch::Sender<raft::consensus::Index>>(),tick:v::<std::time::Duration>(),metrics:v::<std::sync::Arc<raft::counters::Metrics>>()};}}
{fn f(){let _=raft::session::SessionTableError::Malformed{offset:v::<usize>(),what:v::<&'static str>()};}}
{fn f(){let _=raft::session::SessionTableError::Older{last_index:v::<raft::consensus::Index>(),last:v::<raft::consensus::Index>()};}}
{fn f(){let _=raft::session::SessionTableError::UnknownVersion{version:v::<u16>()};}}
{fn f(){let _=raft::session::SessionTableHeader{last_index:v::<raft::consensus::Index>(),time_ms:v::<u64>(),sessions:v::<usize>(),level:v::<protocol::level::Level>()};}}
{fn f(){let _=raft::session::Verdict::Apply;}}
{fn f(){let _=raft::session::Verdict::Closed;}}
{fn f(){let _=raft::session::Verdict::Duplicate{first:v::<raft::consensus::Index>()};}}
{fn f(){let _=raft::session::Verdict::LevelRaised;}}
{fn f(){let _=raft::session::Verdict::MachineRecorded;}}
{fn f(){let _=raft::session::Verdict::Noted;}}
{fn f(){let _=raft::session::Verdict::Opened;}}
{fn f(){let _=raft::session::Verdict::Quarantined(v::<raft::consensus::Index>());}}
{fn f(){let _=raft::session::Verdict::Refused(v::<protocol::client::SubmitError>());}}
{fn f(){let _=raft::session::Verdict::Renewed;}}
{fn f(){let _=raft::session::Verdict::Switched;}}
{fn f(){let _=raft::session::Verdict::TimeSet;}}
{fn f(){let _=raft::settings::Bootstrap::Now;}}
{fn f(){let _=raft::settings::Bootstrap::Window;}}
{fn f(){let _=raft::settings::ClientAccess{auth:v::<raft::settings::ClientAuth>(),https:v(),http_hosts:v::<Vec<String>>(),http_origins:v::<Vec<String>>()};}}
{fn f(){let _=raft::settings::ClientAuth::All;}}
{fn f(){let _=raft::settings::ClientAuth::None;}}
{fn f(){let _=raft::settings::ClientAuth::Remote;}}
{fn f(){let _=raft::settings::Config{data_dir:v::<std::path::PathBuf>(),key_file:v::<protocol::keys::KeyFile>(),join_token:v::<Option<protocol::token::Token>>(),same_cluster_as:v::<Vec<String>>(),access:v::<raft::settings::ClientAccess>(),name:v::<String>(),bind:v::<std::net::IpAddr>(),advertise:v::<String>(),raft_port:v::<u16>(),http_port:v::<u16>(),etcd_port:v::<Option<u16>>(),etcd_url:v::<Option<String>>(),http_idle_timeout:v::<std::time::Duration>(),discovery:v::<raft::settings::Discovery>(),state_machine:v::<protocol::wire::Endpoint>(),client_socket:v::<Option<std::path::PathBuf>>(),bootstrap:v::<Option<raft::settings::Bootstrap>>(),load:v::<Option<std::path::PathBuf>>(),ready_file:v::<Option<std::path::PathBuf>>(),tick:v::<std::time::Duration>(),heartbeat_ticks:v::<u32>(),election_ticks_min:v::<u32>(),election_ticks_max:v::<u32>(),discovery_window:v::<std::time::Duration>(),promote_after:v::<std::time::Duration>(),target_voters:v::<usize>(),max_learners:v::<usize>(),min_voters:v::<usize>(),dead_after:v::<std::time::Duration>(),leave_on_terminate:v::<bool>(),leave_timeout:v::<std::time::Duration>(),log_cache_bytes:v::<usize>(),segment_bytes:v::<u64>(),snapshot_schedule:v::<raft::snapshots::capture::Schedule>(),keep_snapshots:v::<usize>(),keep_trailing_bytes:v::<u64>(),quota_bytes:v::<Option<u64>>(),min_free_bytes:v::<u64>(),snapshot_bytes_per_s:v::<Option<u64>>(),compare_interval:v::<Option<std::time::Duration>>(),request_timeout:v::<std::time::Duration>(),fsync:v::<bool>()};}}
{fn f(){let _=raft::settings::Discovery::Gossip(v::<protocol::wire::Endpoint>());}}
{fn f(){let _=raft::settings::Discovery::Peers(v::<raft::membership::peer_list::PeerList>());}}
{fn f(){let _=raft::settings::Settings{config:v::<Option<std::path::PathBuf>>(),preset:v::<raft::settings::Timings>(),common:v::<protocol::settings::Common>(),data_dir:v::<std::path::PathBuf>(),key_file:v::<Option<std::path::PathBuf>>(),join_token:v::<Option<String>>(),same_cluster_as:v::<Vec<String>>(),client_auth:v::<raft::settings::ClientAuth>(),http_certificate:v::<Option<std::path::PathBuf>>(),http_certificate_key:v::<Option<std::path::PathBuf>>(),http_host:v::<Vec<String>>(),http_allow_origin:v::<Vec<String>>(),http_idle_timeout_ms:v::<u32>(),name:v::<Option<String>>(),bind:v::<std::net::IpAddr>(),advertise:v::<Option<String>>(),port_base:v::<u16>(),raft_port:v::<Option<u16>>(),http_port:v::<Option<u16>>(),etcd:v::<bool>(),etcd_port:v::<Option<u16>>(),etcd_url:v::<Option<String>>(),peers:v::<Option<std::path::PathBuf>>(),id:v::<Option<usize>>(),member:v::<Option<String>>(),state_machine:v::<Option<String>>(),bootstrap:v::<Option<raft::settings::Bootstrap>>(),load:v::<Option<std::path::PathBuf>>(),ready_file:v::<Option<std::path::PathBuf>>(),tick_ms:v::<u32>(),heartbeat_ms:v::<Option<u32>>(),election_timeout_min_ms:v::<u32>(),election_timeout_max_ms:v::<Option<u32>>(),discovery_window_ms:v::<u32>(),promote_after_ms:v::<u32>(),target_voters:v::<usize>(),max_learners:v::<usize>(),min_voters:v::<usize>(),dead_after_ms:v::<u32>(),leave_on_terminate:v::<bool>(),leave_timeout_ms:v::<u32>(),log_cache_mib:v::<usize>(),segment_mib:v::<u64>(),snapshot_floor_mib:v::<u64>(),snapshot_ratio_percent:v::<u64>(),keep_snapshots:v::<usize>(),keep_trailing_mib:v::<u64>(),quota_mib:v::<u64>(),min_free_mib:v::<u64>(),snapshot_rate_mib:v::<u64>(),compare_interval_ms:v::<u32>(),request_timeout_ms:v::<u32>(),unsafe_no_fsync:v::<bool>()};}}
{fn f(){let _=raft::settings::Timings::Default;}}
{fn f(){let _=raft::settings::Timings::Original;}}
{fn f(){let _=raft::snapshots::capture::Schedule{floor_bytes:v::<u64>(),ratio_percent:v::<u64>()};}}
{fn f(){let _=raft::snapshots::capture::Snapshotter{store:v::<raft::snapshots::storage::Store>(),node:v::<std::sync::Arc<raft::membership::node::Node>>(),inbox:v(),commits:v(),status:v::<tokio::sync::watch::Receiver<raft::pipeline::digest_commits::CommitsStatus>>(),machine:v::<protocol::wire::Endpoint>(),leader:v::<tokio::sync::watch::Receiver<Option<raft::consensus::NodeId>>>(),known_machine:v::<tokio::sync::watch::Receiver<raft::pipeline::machine_link::KnownMachine>>(),requests:v(),schedule:v::<raft::snapshots::capture::Schedule>(),bytes_per_s:v::<Option<u64>>(),metrics:v::<std::sync::Arc<raft::counters::Metrics>>()};}}
{fn f(){let _=raft::snapshots::continuity::Joined{restored:v::<raft::consensus::Restored>(),replace_log:v::<Option<raft::consensus::SnapshotMeta>>()};}}
{fn f(){let _=raft::snapshots::continuity::LogSnapshotMismatch::Contradiction{snapshot:v::<raft::consensus::LogId>(),found:v::<raft::consensus::Term>()};}}
{fn f(){let _=raft::snapshots::continuity::LogSnapshotMismatch::Gap{base:v::<raft::consensus::Index>(),snapshot:v::<Option<raft::consensus::Index>>()};}}
{fn f(){let _=raft::snapshots::storage::Inspection{stored:v::<raft::snapshots::storage::StoredSnapshot>(),cluster:v::<u128>(),frames:v::<u64>(),session_table_bytes:v::<u64>(),sessions:v::<Option<raft::session::SessionTableHeader>>(),machine_bytes:v::<u64>(),machine:v::<Option<(String,raft::consensus::LogId,)>>(),fault:v::<Option<raft::snapshots::storage::SnapshotError>>()};}}
{fn f(){let _=raft::snapshots::storage::SnapshotDamage{file:v::<std::path::PathBuf>(),offset:v::<u64>(),what:v::<String>()};}}
{fn f(){let _=raft::snapshots::storage::SnapshotError::Busy{action:v::<&'static str>()};}}
{fn f(){let _=raft::snapshots::storage::SnapshotError::Damaged(v::<raft::snapshots::storage::SnapshotDamage>());}}
{fn f(){let _=raft::snapshots::storage::SnapshotError::Disk(v::<raft::wal::DiskError>());}}
{fn f(){let _=raft::snapshots::storage::SnapshotError::Foreign{file:v::<std::path::PathBuf>(),found:v::<u128>(),expected:v::<u128>()};}}
{fn f(){let _=raft::snapshots::storage::SnapshotError::GivenUp;}}
{fn f(){let _=raft::snapshots::storage::SnapshotError::Gone{id:v::<raft::snapshots::storage::SnapshotId>()};}}
{fn f(){let _=raft::snapshots::storage::SnapshotError::Incomplete{have:v::<u64>(),want:v::<u64>()};}}
{fn f(){let _=raft::snapshots::storage::SnapshotError::Mismatch{what:v::<String>()};}}
{fn f(){let _=raft::snapshots::storage::SnapshotError::NoRoom{dir:v::<std::path::PathBuf>(),rest:v::<u64>(),free:v::<u64>(),spare:v::<u64>()};}}
{fn f(){let _=raft::snapshots::storage::SnapshotError::NoSpace(v::<raft::wal::DiskError>());}}
{fn f(){let _=raft::snapshots::storage::SnapshotError::TooLong{part:v::<&'static str>(),bytes:v::<u64>(),limit:v::<u64>()};}}
{fn f(){let _=raft::snapshots::storage::SnapshotError::UnknownVersion{file:v::<std::path::PathBuf>(),found:v::<u32>(),supported:v::<u32>()};}}
{fn f(){let _=raft::snapshots::storage::SnapshotId(v::<u128>());}}
{fn f(){let _=raft::snapshots::storage::StoredSnapshot{id:v::<raft::snapshots::storage::SnapshotId>(),meta:v::<raft::consensus::SnapshotMeta>(),bytes:v::<u64>()};}}
{fn f(){let _=raft::snapshots::transfer::SendersContext{node:v::<std::sync::Arc<raft::membership::node::Node>>(),local_snapshots:v::<raft::snapshots::local::LocalSnapshots>(),inbox:v(),routes:v::<tokio::sync::watch::Receiver<raft::network::peers::Routes>>(),bytes_per_s:v::<Option<u64>>(),metrics:v::<std::sync::Arc<raft::counters::Metrics>>()};}}
{fn f(){let _=raft::wal::Damage{file:v::<std::path::PathBuf>(),offset:v::<u64>(),what:v::<String>(),affected:v::<String>()};}}
{fn f(){let _=raft::wal::DiskError{action:v::<&'static str>(),path:v::<std::path::PathBuf>(),source:v::<std::io::Error>()};}}
{fn f(){let _=raft::wal::Durable{batch:v::<raft::consensus::BatchNo>(),hard_state:v::<raft::consensus::HardState>(),last:v::<raft::consensus::LogId>()};}}
{fn f(){let _=raft::wal::Inspection{segments:v::<Vec<raft::wal::SegmentSummary>>(),stale:v::<Vec<std::path::PathBuf>>(),state:v::<raft::wal::LogState>(),first:v::<raft::consensus::Index>(),faults:v::<Vec<raft::wal::OpenError>>()};}}
{fn f(){let _=raft::wal::InvalidRecord(v::<String>());}}
{fn f(){let _=raft::wal::Item::Base{meta:v::<raft::consensus::SnapshotMeta>(),keeps_suffix:v::<bool>()};}}
{fn f(){let _=raft::wal::Item::CommitHint(v::<raft::consensus::Index>());}}
{fn f(){let _=raft::wal::Item::Entry(v::<raft::consensus::Entry>());}}
{fn f(){let _=raft::wal::Item::HardState(v::<raft::consensus::HardState>());}}
{fn f(){let _=raft::wal::Item::Segment{file:v::<std::path::PathBuf>(),log:v::<u64>(),state:v::<raft::wal::LogState>()};}}
{fn f(){let _=raft::wal::Item::Truncation(v::<raft::consensus::Index>());}}
{fn f(){let _=raft::wal::LogState{base:v::<Option<raft::consensus::SnapshotMeta>>(),last:v::<raft::consensus::LogId>(),hard_state:v::<raft::consensus::HardState>(),commit_index:v::<raft::consensus::Index>(),membership:v::<Option<(raft::consensus::Index,raft::consensus::Membership,)>>()};}}
{fn f(){let _=raft::wal::OpenError::Damaged(v::<raft::wal::Damage>());}}
{fn f(){let _=raft::wal::OpenError::Disk(v::<raft::wal::DiskError>());}}
{fn f(){let _=raft::wal::OpenError::Foreign{file:v::<std::path::PathBuf>(),found:v::<u64>(),expected:v::<u64>()};}}
{fn f(){let _=raft::wal::OpenError::Locked{dir:v::<std::path::PathBuf>()};}}
{fn f(){let _=raft::wal::OpenError::NoSpace(v::<raft::wal::DiskError>());}}
{fn f(){let _=raft::wal::OpenError::Option{option:v::<&'static str>(),allowed:v::<&'static str>(),got:v::<u64>()};}}
{fn f(){let _=raft::wal::OpenError::UnknownVersion{file:v::<std::path::PathBuf>(),found:v::<u32>(),supported:v::<u32>()};}}
{fn f(){let _=raft::wal::OpenError::Unreadable(v::<raft::wal::ReadError>());}}
{fn f(){let _=raft::wal::Options{segment_bytes:v::<u64>(),tail_cache_bytes:v::<usize>(),sync:v::<bool>(),background:v::<bool>(),seed:v::<u64>()};}}
{fn f(){let _=raft::wal::Question::CompactionIndex{index:v::<raft::consensus::Index>(),keep_bytes:v::<u64>()};}}
{fn f(){let _=raft::wal::Question::Fetch{token:v::<u64>(),from:v::<raft::consensus::Index>(),to:v::<raft::consensus::Index>(),max_bytes:v::<usize>()};}}
{fn f(){let _=raft::wal::Question::Weigh{after:v::<raft::consensus::Index>()};}}
{fn f(){let _=raft::wal::ReadError::Beyond{last:v::<raft::consensus::Index>()};}}
{fn f(){let _=raft::wal::ReadError::Compacted{first:v::<raft::consensus::Index>()};}}
{fn f(){let _=raft::wal::ReadError::Damaged(v::<raft::wal::Damage>());}}
{fn f(){let _=raft::wal::ReadError::Disk(v::<raft::wal::DiskError>());}}
{fn f(){let _=raft::wal::ReadError::Stopped;}}
{fn f(){let _=raft::wal::RealDisk;}}
{fn f(){let _=raft::wal::Request::Ask(v::<raft::wal::Question>());}}
{fn f(){let _=raft::wal::Request::Compact(v::<raft::consensus::SnapshotMeta>());}}
{fn f(){let _=raft::wal::Request::Persist(v::<raft::consensus::Persist>());}}
{fn f(){let _=raft::wal::SegmentSummary{file:v::<std::path::PathBuf>(),bytes:v::<u64>(),frames:v::<u64>()};}}
{fn f(){let _=raft::wal::SyncCost{took:v::<std::time::Duration>(),entries:v::<usize>(),entry_bytes:v::<u64>(),disk_bytes:v::<u64>()};}}
{fn f(){let _=raft::wal::WalEvent::CompactionIndex(v::<raft::consensus::Index>());}}
{fn f(){let _=raft::wal::WalEvent::Failed(v::<raft::wal::WriteError>());}}
{fn f(){let _=raft::wal::WalEvent::Fetched{token:v::<u64>(),entries:v::<Result<Vec<raft::consensus::Entry>,raft::wal::ReadError>>()};}}
{fn f(){let _=raft::wal::WalEvent::Synced{batch:v::<raft::consensus::BatchNo>(),hard_state:v::<raft::consensus::HardState>(),last:v::<raft::consensus::LogId>(),cost:v::<raft::wal::SyncCost>()};}}
{fn f(){let _=raft::wal::WalEvent::Weighed(v::<u64>());}}
{fn f(){let _=raft::wal::WriteError::Disk(v::<raft::wal::DiskError>());}}
{fn f(){let _=raft::wal::WriteError::InvalidRecord(v::<raft::wal::InvalidRecord>());}}
{fn f(){let _=raft::wal::WriteError::NoSpace(v::<raft::wal::DiskError>());}}
{fn f(){let _=raft::wal::WriteError::Panicked;}}
{fn f(){let _=raft::wal::WriteError::Stopped;}}
{fn f(){let _=raft_client::Error::CommittedNotApplied{index:v::<u64>(),tried:v::<raft_client::Tried>(),command_id:v::<protocol::client::CommandId>()};}}
{fn f(){let _=raft_client::Error::NoAnswer{waited:v::<std::time::Duration>(),tried:v::<raft_client::Tried>()};}}
{fn f(){let _=raft_client::Error::NoLeader{waited:v::<std::time::Duration>(),tried:v::<raft_client::Tried>()};}}
{fn f(){let _=raft_client::Error::Refused(v::<raft_client::Refusal>());}}
{fn f(){let _=raft_client::Error::Undecided{tried:v::<raft_client::Tried>()};}}
{fn f(){let _=raft_client::Error::UnexpectedAnswer{what:v::<String>()};}}
{fn f(){let _=raft_client::Error::Unknown{waited:v::<std::time::Duration>(),tried:v::<raft_client::Tried>(),command_id:v::<protocol::client::CommandId>()};}}
{fn f(){let _=raft_client::Options{endpoints:v::<Vec<protocol::wire::Endpoint>>(),timeout:v::<std::time::Duration>(),hedging_delay:v::<std::time::Duration>(),connect_timeout:v::<std::time::Duration>(),credentials:v::<Option<protocol::wire::Credentials>>(),cluster:v::<u128>(),forward:v::<bool>(),discover:v::<bool>(),session_ttl:v::<std::time::Duration>()};}}
{fn f(){let _=raft_client::Refusal::AlreadyAcknowledged{sequence:v::<u64>()};}}
{fn f(){let _=raft_client::Refusal::Busy{waited:v::<std::time::Duration>()};}}
{fn f(){let _=raft_client::Refusal::Compacted{first:v::<u64>()};}}
{fn f(){let _=raft_client::Refusal::Denied{reason:v::<String>()};}}
{fn f(){let _=raft_client::Refusal::ForeignCluster{endpoint:v::<protocol::wire::Endpoint>(),ours:v::<u128>(),theirs:v::<u128>()};}}
{fn f(){let _=raft_client::Refusal::HttpPort{endpoint:v::<protocol::wire::Endpoint>()};}}
{fn f(){let _=raft_client::Refusal::LogFilter{reason:v::<String>()};}}
{fn f(){let _=raft_client::Refusal::Machine(v::<bytes::Bytes>());}}
{fn f(){let _=raft_client::Refusal::Operation(v::<protocol::client::operation::OperationError>());}}
{fn f(){let _=raft_client::Refusal::OutsideWindow{sequence:v::<u64>()};}}
{fn f(){let _=raft_client::Refusal::SessionExpired{session:v::<u64>()};}}
{fn f(){let _=raft_client::Refusal::TooLarge{bytes:v::<u64>(),limit:v::<u64>()};}}
{fn f(){let _=raft_client::Refusal::WindowFull;}}
{fn f(){let _=raft_client::Refusal::WrongService{what:v::<String>()};}}
{fn f(){let _=raft_client::SnapshotTaken{index:v::<u64>(),bytes:v::<u64>()};}}
{fn f(){let _=raft_client::Tried(v::<Vec<(protocol::wire::Endpoint,String,)>>());}}
{fn f(){let _=raft_client::bench::BenchError{kind:v::<raft_client::bench::Kind>(),message:v::<String>()};}}
{fn f(){let _=raft_client::bench::Data{keys:v::<Vec<bytes::Bytes>>(),values:v::<Vec<bytes::Bytes>>()};}}
{fn f(){let _=raft_client::bench::Kind::Busy;}}
{fn f(){let _=raft_client::bench::Kind::Connection;}}
{fn f(){let _=raft_client::bench::Kind::NotLeader;}}
{fn f(){let _=raft_client::bench::Kind::Refused;}}
{fn f(){let _=raft_client::bench::Kind::Timeout;}}
{fn f(){let _=raft_client::bench::Kind::Unknown;}}
{fn f(){let _=raft_client::bench::Kind::WrongAnswer;}}
{fn f(){let _=raft_client::bench::Latency{count:v::<u64>(),mean_us:v::<f64>(),p50_us:v::<u64>(),p90_us:v::<u64>(),p99_us:v::<u64>(),p99_9_us:v::<u64>(),max_us:v::<u64>()};}}
{fn f(){let _=raft_client::bench::Report{measured:v::<std::time::Duration>(),puts:v::<raft_client::bench::Latency>(),gets:v::<raft_client::bench::Latency>(),errors:v::<Vec<(raft_client::bench::Kind,u64,String,)>>(),seconds:v::<Vec<raft_client::bench::Second>>(),total:v::<u64>()};}}
{fn f(){let _=raft_client::bench::Second{puts:v::<u64>(),gets:v::<u64>(),errors:v::<u64>(),p50_us:v::<u64>(),p99_us:v::<u64>(),max_us:v::<u64>()};}}
{fn f(){let _=raft_client::bench::Workload{clients:v::<usize>(),connections:v::<usize>(),value_bytes:v::<usize>(),key_count:v::<usize>(),read_share:v::<f64>(),warm_up_s:v::<u64>(),duration_s:v::<u64>(),operations:v::<Option<u64>>()};}}
{fn f(){let _=replica::Notice::BecameLeader{term:v::<u64>()};}}
{fn f(){let _=replica::Notice::LostLeadership{term:v::<u64>()};}}
{fn f(){let _=replica::Notice::MembershipChanged{index:v::<u64>(),voters:v::<std::collections::BTreeSet<u64>>(),learners:v::<std::collections::BTreeSet<u64>>()};}}
{fn f(){let _=replica::Notice::Missed{count:v::<u64>()};}}
{fn f(){let _=replica::Notice::SnapshotRestored{index:v::<u64>()};}}
{fn f(){let _=replica::Notice::SnapshotStarted{index:v::<u64>()};}}
{fn f(){let _=replica::ReplicaError::Directory{path:v::<std::path::PathBuf>(),source:v::<std::sync::Arc<std::io::Error>>()};}}
{fn f(){let _=replica::ReplicaError::Machine(v::<std::sync::Arc<state_machine::daemon::DaemonError>>());}}
{fn f(){let _=replica::ReplicaError::Panicked;}}
{fn f(){let _=replica::ReplicaError::PathTooLong{path:v::<std::path::PathBuf>()};}}
{fn f(){let _=replica::ReplicaError::Raft(v::<std::sync::Arc<raft::process::RunError>>());}}
{fn f(){let _=replica::ReplicaError::Thread(v::<std::sync::Arc<std::io::Error>>());}}
{fn f(){let _=replica::ReplicaError::TooSlow;}}
{fn f(){let _=state_machine::bindings::Encoding::Frames;}}
{fn f(){let _=state_machine::bindings::Encoding::Lines;}}
{fn f(){let _=state_machine::bindings::NoAnswer::Invalid(v::<String>());}}
{fn f(){let _=state_machine::bindings::NoAnswer::OtherText;}}
{fn f(){let _=state_machine::bindings::error::ProgramError::BadAnswer{reason:v::<String>(),line:v::<String>()};}}
{fn f(){let _=state_machine::bindings::error::ProgramError::BadFrame(v::<String>());}}
{fn f(){let _=state_machine::bindings::error::ProgramError::CannotStart{program:v::<String>(),source:v::<std::io::Error>()};}}
{fn f(){let _=state_machine::bindings::error::ProgramError::Closed(v::<&'static str>());}}
{fn f(){let _=state_machine::bindings::error::ProgramError::Ended{status:v::<std::process::ExitStatus>(),last_error:v::<String>()};}}
{fn f(){let _=state_machine::bindings::error::ProgramError::Leftover;}}
{fn f(){let _=state_machine::bindings::error::ProgramError::Mismatch{op:v::<&'static str>(),reason:v::<String>()};}}
{fn f(){let _=state_machine::bindings::error::ProgramError::NotConnected{path:v::<String>(),limit:v::<std::time::Duration>()};}}
{fn f(){let _=state_machine::bindings::error::ProgramError::Protocol(v::<u64>());}}
{fn f(){let _=state_machine::bindings::error::ProgramError::Raised{entry:v::<u64>(),text:v::<String>()};}}
{fn f(){let _=state_machine::bindings::error::ProgramError::Reported(v::<String>());}}
{fn f(){let _=state_machine::bindings::error::ProgramError::Silent{op:v::<&'static str>(),limit:v::<std::time::Duration>()};}}
{fn f(){let _=state_machine::bindings::error::ProgramError::Stopped;}}
{fn f(){let _=state_machine::bindings::error::ProgramError::System{doing:v::<&'static str>(),source:v::<std::io::Error>()};}}
{fn f(){let _=state_machine::bindings::error::ProgramError::Version(v::<String>());}}
{fn f(){let _=state_machine::bindings::process::CommandLine{command:v::<Vec<std::ffi::OsString>>(),lock:v::<std::path::PathBuf>()};}}
{fn f(){let _=state_machine::daemon::DaemonError::Directory{path:v::<std::path::PathBuf>(),source:v::<std::io::Error>()};}}
{fn f(){let _=state_machine::daemon::DaemonError::Listen(v::<std::io::Error>());}}
{fn f(){let _=state_machine::daemon::DaemonError::Locked{path:v::<std::path::PathBuf>()};}}
{fn f(){let _=state_machine::daemon::DaemonError::Machine(v::<state_machine::machine::MachineError>());}}
{fn f(){let _=state_machine::daemon::DaemonError::ReadyFile{path:v::<std::path::PathBuf>(),source:v::<std::io::Error>()};}}
{fn f(){let _=state_machine::daemon::DaemonError::Thread(v::<String>());}}
{fn f(){let _=state_machine::machine::Attachment{cluster:v::<u128>(),node:v::<u64>(),boot:v::<u64>()};}}
{fn f(){let _=state_machine::machine::Comparable{saved:v::<Box<(dyn std::io::Read+Send)>>(),equality:v::<state_machine::machine::Equality>()};}}
{fn f(){let _=state_machine::machine::Equality::Bytes;}}
{fn f(){let _=state_machine::machine::Equality::Json;}}
{fn f(){let _=state_machine::machine::Equality::UnorderedJson;}}
{fn f(){let _=state_machine::machine::MachineError::Damaged{doing:v::<&'static str>(),what:v::<String>()};}}
{fn f(){let _=state_machine::machine::MachineError::Program(v::<String>());}}
{fn f(){let _=state_machine::machine::MachineError::Storage{doing:v::<&'static str>(),source:v::<std::io::Error>()};}}
{fn f(){let _=state_machine::machine::MachineError::UnknownFormat(v::<String>());}}
{fn f(){let _=state_machine::machine::NoSnapshot(v::<String>());}}
{fn f(){let _=state_machine::machine::RestoreFailure::BadSnapshot(v::<String>());}}
{fn f(){let _=state_machine::machine::RestoreFailure::CannotStore(v::<state_machine::machine::MachineError>());}}
{fn f(){let _=state_machine::machine::RestoreFailure::Machine(v::<state_machine::machine::MachineError>());}}
{fn f(){let _=state_machine::settings::Config{process:v::<state_machine::settings::ProcessConfig>(),machine:v::<state_machine::settings::MachineKind>(),program:v::<Vec<std::ffi::OsString>>(),frames:v::<bool>(),answer_timeout:v::<std::time::Duration>()};}}
{fn f(){let _=state_machine::settings::MachineKind::Kv;}}
{fn f(){let _=state_machine::settings::MachineKind::MemoryKv;}}
{fn f(){let _=state_machine::settings::MachineKind::Register;}}
{fn f(){let _=state_machine::settings::ProcessConfig{data_dir:v::<std::path::PathBuf>(),listen:v::<Option<std::net::SocketAddr>>(),sync:v::<state_machine::worker::SyncPolicy>(),ready_file:v::<Option<std::path::PathBuf>>()};}}
{fn f(){let _=state_machine::state::GiveUp(v::<String>());}}
{fn f(){let _=state_machine::worker::SyncPolicy{interval:v::<std::time::Duration>(),entries:v::<u64>()};}}
{fn f(){use member::codec::DatagramError as It;match v::<member::codec::DatagramError>(){It::Oversized{..}=>(),It::NotGossip{..}=>(),It::Version{..}=>(),It::Checksum{..}=>(),It::Plain{..}=>(),It::Key{..}=>(),It::ForeignCluster{..}=>(),}}}
{fn f(){use member::daemon::DaemonError as It;match v::<member::daemon::DaemonError>(){It::Bind{..}=>(),It::Store{..}=>(),It::Socket{..}=>(),It::Advertise{..}=>(),It::ReadyFile{..}=>(),It::Shortage{..}=>(),It::System{..}=>(),}}}
{fn f(){use member::store::StoreError as It;match v::<member::store::StoreError>(){It::Unusable{..}=>(),It::Locked{..}=>(),It::Damaged{..}=>(),}}}
{fn f(){use member::swim::DropReason as It;match v::<member::swim::DropReason>(){It::Datagram{..}=>(),It::Malformed{..}=>(),}}}
{fn f(){use member::swim::Event as It;match v::<member::swim::Event>(){It::StateChanged{..}=>(),It::Refuted{..}=>(),It::IdConflict{..}=>(),It::Dropped{..}=>(),It::TableFull{..}=>(),It::WasPaused{..}=>(),}}}
{fn f(){use member::swim::MalformedBody as It;match v::<member::swim::MalformedBody>(){It::Undecodable{..}=>(),It::ZeroId{..}=>(),It::Incarnation{..}=>(),It::Incomplete{..}=>(),It::Profile{..}=>(),}}}
{fn f(){use member::swim::message::Message as It;match v::<member::swim::message::Message>(){It::Ping{..}=>(),It::Ack{..}=>(),It::PingReq{..}=>(),It::Nack{..}=>(),It::Join{..}=>(),It::Welcome{..}=>(),It::Gossip{..}=>(),It::SyncRequest{..}=>(),It::Sync{..}=>(),}}}
{fn f(){use protocol::client::ClientServiceRequest as It;match v::<protocol::client::ClientServiceRequest>(){It::OpenSession{..}=>(),It::Submit{..}=>(),It::Query{..}=>(),It::Status{..}=>(),It::Members{..}=>(),It::Operate{..}=>(),It::LogFilter{..}=>(),It::ChangeSession{..}=>(),It::Watch{..}=>(),It::Join{..}=>(),It::SetKeys{..}=>(),It::Introduce{..}=>(),}}}
{fn f(){use protocol::client::ClientServiceResponse as It;match v::<protocol::client::ClientServiceResponse>(){It::OpenSession{..}=>(),It::Submit{..}=>(),It::Query{..}=>(),It::Status{..}=>(),It::Members{..}=>(),It::Operate{..}=>(),It::LogFilter{..}=>(),It::ChangeSession{..}=>(),It::Watch{..}=>(),It::Join{..}=>(),It::SetKeys{..}=>(),It::Introduce{..}=>(),}}}
{fn f(){use protocol::client::EntryKind as It;match v::<protocol::client::EntryKind>(){It::Command{..}=>(),It::Noop{..}=>(),It::Membership{..}=>(),It::OpenSession{..}=>(),It::RenewSession{..}=>(),It::CloseSession{..}=>(),It::Quarantine{..}=>(),It::Unknown{..}=>(),It::Machine{..}=>(),}}}
{fn f(){use protocol::client::Outcome as It;match v::<protocol::client::Outcome>(){It::Done{..}=>(),It::Refused{..}=>(),It::AlreadyApplied{..}=>(),}}}
{fn f(){use protocol::client::QueryError as It;match v::<protocol::client::QueryError>(){It::MachineFails{..}=>(),It::NotLeader{..}=>(),It::Busy{..}=>(),It::TooLarge{..}=>(),It::Unavailable{..}=>(),It::Refused{..}=>(),}}}
{fn f(){use protocol::client::SessionChange as It;match v::<protocol::client::SessionChange>(){It::Renew{..}=>(),It::Close{..}=>(),}}}
{fn f(){use protocol::client::SubmitError as It;match v::<protocol::client::SubmitError>(){It::NotLeader{..}=>(),It::Busy{..}=>(),It::TooLarge{..}=>(),It::SessionExpired{..}=>(),It::OutsideWindow{..}=>(),It::AlreadyAcknowledged{..}=>(),It::CommittedNotApplied{..}=>(),It::Unknown{..}=>(),It::Refused{..}=>(),It::Denied{..}=>(),}}}
{fn f(){use protocol::client::WatchError as It;match v::<protocol::client::WatchError>(){It::Compacted{..}=>(),It::Unavailable{..}=>(),}}}
{fn f(){use protocol::client::decisions::What as It;match v::<protocol::client::decisions::What>(){It::Started{..}=>(),It::Stopping{..}=>(),It::Failed{..}=>(),It::Paused{..}=>(),It::DiskStalled{..}=>(),It::MachineFails{..}=>(),It::MachineWorks{..}=>(),It::Operation{..}=>(),It::Resigned{..}=>(),It::HandsOver{..}=>(),It::LeaderLost{..}=>(),It::NewLeader{..}=>(),It::NotReady{..}=>(),It::Ready{..}=>(),It::OfALaterRelease{..}=>(),}}}
{fn f(){use protocol::client::effects::EffectsRequest as It;match v::<protocol::client::effects::EffectsRequest>(){It::List{..}=>(),It::Retry{..}=>(),It::Drop{..}=>(),It::Resume{..}=>(),}}}
{fn f(){use protocol::client::health::HealthServiceRequest as It;match v::<protocol::client::health::HealthServiceRequest>(){It::Health{..}=>(),It::NodeStatus{..}=>(),}}}
{fn f(){use protocol::client::health::HealthServiceResponse as It;match v::<protocol::client::health::HealthServiceResponse>(){It::Health{..}=>(),It::NodeStatus{..}=>(),}}}
{fn f(){use protocol::client::health::MonitorServiceRequest as It;match v::<protocol::client::health::MonitorServiceRequest>(){It::Health{..}=>(),It::NodeStatus{..}=>(),It::Level{..}=>(),It::Program{..}=>(),It::Compare{..}=>(),It::EffectsStatus{..}=>(),It::Effects{..}=>(),It::Report{..}=>(),It::ReadSnapshot{..}=>(),It::NoteBackup{..}=>(),}}}
{fn f(){use protocol::client::health::MonitorServiceResponse as It;match v::<protocol::client::health::MonitorServiceResponse>(){It::Health{..}=>(),It::NodeStatus{..}=>(),It::Level{..}=>(),It::Program{..}=>(),It::Compare{..}=>(),It::EffectsStatus{..}=>(),It::Effects{..}=>(),It::Report{..}=>(),It::ReadSnapshot{..}=>(),It::NoteBackup{..}=>(),}}}
{fn f(){use protocol::client::health::Topic as It;match v::<protocol::client::health::Topic>(){It::Node{..}=>(),It::Cluster{..}=>(),It::Decisions{..}=>(),It::Backups{..}=>(),}}}
{fn f(){use protocol::client::introduction::IntroductionError as It;match v::<protocol::client::introduction::IntroductionError>(){It::Text{..}=>(),It::NoId{..}=>(),It::TooManyPeers{..}=>(),}}}
{fn f(){use protocol::client::operation::Operation as It;match v::<protocol::client::operation::Operation>(){It::Transfer{..}=>(),It::Campaign{..}=>(),It::Leave{..}=>(),It::Snapshot{..}=>(),It::Quarantine{..}=>(),}}}
{fn f(){use protocol::client::operation::OperationError as It;match v::<protocol::client::operation::OperationError>(){It::NotLeader{..}=>(),It::Busy{..}=>(),It::UnknownNode{..}=>(),It::Learner{..}=>(),It::AlreadyLeads{..}=>(),It::NoSuccessor{..}=>(),It::TransferTimedOut{..}=>(),It::Elsewhere{..}=>(),It::CannotLeave{..}=>(),It::NoSnapshot{..}=>(),It::NotQuarantined{..}=>(),It::Denied{..}=>(),It::Unknown{..}=>(),}}}
{fn f(){use protocol::client::operation::OperationOutcome as It;match v::<protocol::client::operation::OperationOutcome>(){It::Leads{..}=>(),It::Left{..}=>(),It::Snapshot{..}=>(),It::Quarantined{..}=>(),}}}
{fn f(){use protocol::client::overview::Verdict as It;match v::<protocol::client::overview::Verdict>(){It::Well{..}=>(),It::Attention{..}=>(),It::Failing{..}=>(),}}}
{fn f(){use protocol::etcd::History as It;match v::<protocol::etcd::History>(){It::Changes{..}=>(),It::Compacted{..}=>(),}}}
{fn f(){use protocol::etcd::Request as It;match v::<protocol::etcd::Request>(){It::Range{..}=>(),It::Put{..}=>(),It::DeleteRange{..}=>(),It::Txn{..}=>(),It::Compact{..}=>(),It::Grant{..}=>(),It::Revoke{..}=>(),It::KeepAlive{..}=>(),It::TimeToLive{..}=>(),It::Leases{..}=>(),It::History{..}=>(),}}}
{fn f(){use protocol::etcd::messages::AlarmAction as It;match v::<protocol::etcd::messages::AlarmAction>(){It::Get{..}=>(),It::Activate{..}=>(),It::Deactivate{..}=>(),}}}
{fn f(){use protocol::etcd::messages::CompareResult as It;match v::<protocol::etcd::messages::CompareResult>(){It::Equal{..}=>(),It::Greater{..}=>(),It::Less{..}=>(),It::NotEqual{..}=>(),}}}
{fn f(){use protocol::etcd::messages::CompareTarget as It;match v::<protocol::etcd::messages::CompareTarget>(){It::Version{..}=>(),It::Create{..}=>(),It::Mod{..}=>(),It::Value{..}=>(),It::Lease{..}=>(),}}}
{fn f(){use protocol::etcd::messages::EventType as It;match v::<protocol::etcd::messages::EventType>(){It::Put{..}=>(),It::Delete{..}=>(),}}}
{fn f(){use protocol::etcd::messages::Filter as It;match v::<protocol::etcd::messages::Filter>(){It::NoPut{..}=>(),It::NoDelete{..}=>(),}}}
{fn f(){use protocol::etcd::messages::SortOrder as It;match v::<protocol::etcd::messages::SortOrder>(){It::None{..}=>(),It::Ascend{..}=>(),It::Descend{..}=>(),}}}
{fn f(){use protocol::etcd::messages::SortTarget as It;match v::<protocol::etcd::messages::SortTarget>(){It::Key{..}=>(),It::Version{..}=>(),It::Create{..}=>(),It::Mod{..}=>(),It::Value{..}=>(),}}}
{fn f(){use protocol::keys::KeyError as It;match v::<protocol::keys::KeyError>(){It::Malformed{..}=>(),It::Empty{..}=>(),It::TooMany{..}=>(),}}}
{fn f(){use protocol::kv::command::CasResult as It;match v::<protocol::kv::command::CasResult>(){It::Done{..}=>(),It::Mismatch{..}=>(),}}}
{fn f(){use protocol::kv::command::CommandError as It;match v::<protocol::kv::command::CommandError>(){It::Empty{..}=>(),It::NotText{..}=>(),It::ManyLines{..}=>(),It::UnknownVerb{..}=>(),It::AbsentBeforeKey{..}=>(),It::NotInTransaction{..}=>(),It::TooManyOperations{..}=>(),It::Missing{..}=>(),It::TooMuch{..}=>(),It::KeyNotPlain{..}=>(),It::KeySize{..}=>(),It::ValueTooLarge{..}=>(),It::NotANumber{..}=>(),It::Truncated{..}=>(),}}}
{fn f(){use protocol::kv::command::TransactionResult as It;match v::<protocol::kv::command::TransactionResult>(){It::Done{..}=>(),It::Failed{..}=>(),It::Refused{..}=>(),}}}
{fn f(){use protocol::kv::table::Command as It;match v::<protocol::kv::table::Command>(){It::Put{..}=>(),It::Get{..}=>(),It::Del{..}=>(),It::Incr{..}=>(),It::Cas{..}=>(),It::Append{..}=>(),It::List{..}=>(),It::Gets{..}=>(),It::Check{..}=>(),It::Transaction{..}=>(),It::Expire{..}=>(),It::Etcd{..}=>(),}}}
{fn f(){use protocol::machine::AccessError as It;match v::<protocol::machine::AccessError>(){It::NotAttached{..}=>(),It::Fenced{..}=>(),It::Busy{..}=>(),It::Stopping{..}=>(),}}}
{fn f(){use protocol::machine::ApplyError as It;match v::<protocol::machine::ApplyError>(){It::Access{..}=>(),It::Gap{..}=>(),It::Malformed{..}=>(),It::BadIndex{..}=>(),}}}
{fn f(){use protocol::machine::AttachError as It;match v::<protocol::machine::AttachError>(){It::Contract{..}=>(),It::ForeignCluster{..}=>(),It::ForeignNode{..}=>(),It::NoRecord{..}=>(),It::NoNode{..}=>(),It::Fenced{..}=>(),It::Access{..}=>(),It::NotRunning{..}=>(),}}}
{fn f(){use protocol::machine::CommandResult as It;match v::<protocol::machine::CommandResult>(){It::Done{..}=>(),It::Refused{..}=>(),It::Skipped{..}=>(),}}}
{fn f(){use protocol::machine::Notice as It;match v::<protocol::machine::Notice>(){It::Leader{..}=>(),It::Membership{..}=>(),}}}
{fn f(){use protocol::machine::QueryError as It;match v::<protocol::machine::QueryError>(){It::Access{..}=>(),It::Behind{..}=>(),It::TooLarge{..}=>(),}}}
{fn f(){use protocol::machine::RestoreError as It;match v::<protocol::machine::RestoreError>(){It::Access{..}=>(),It::Unknown{..}=>(),It::BadOffset{..}=>(),It::BadChunk{..}=>(),It::BadSnapshot{..}=>(),It::Behind{..}=>(),It::CannotStore{..}=>(),}}}
{fn f(){use protocol::machine::SnapshotError as It;match v::<protocol::machine::SnapshotError>(){It::Access{..}=>(),It::Unknown{..}=>(),It::BadOffset{..}=>(),It::Failed{..}=>(),}}}
{fn f(){use protocol::machine::StateMachineServiceRequest as It;match v::<protocol::machine::StateMachineServiceRequest>(){It::Attach{..}=>(),It::Apply{..}=>(),It::Query{..}=>(),It::BeginSnapshot{..}=>(),It::ReadSnapshot{..}=>(),It::BeginRestore{..}=>(),It::WriteRestore{..}=>(),It::FinishRestore{..}=>(),It::Notify{..}=>(),It::Validate{..}=>(),It::Discard{..}=>(),}}}
{fn f(){use protocol::machine::StateMachineServiceResponse as It;match v::<protocol::machine::StateMachineServiceResponse>(){It::Attach{..}=>(),It::Apply{..}=>(),It::Query{..}=>(),It::BeginSnapshot{..}=>(),It::ReadSnapshot{..}=>(),It::BeginRestore{..}=>(),It::WriteRestore{..}=>(),It::FinishRestore{..}=>(),It::Notify{..}=>(),It::Validate{..}=>(),It::Discard{..}=>(),}}}
{fn f(){use protocol::machine::ValidationResult as It;match v::<protocol::machine::ValidationResult>(){It::Accepted{..}=>(),It::Refused{..}=>(),}}}
{fn f(){use protocol::machine::agenda::Attempt as It;match v::<protocol::machine::agenda::Attempt>(){It::Done{..}=>(),It::GivenUp{..}=>(),It::Failed{..}=>(),It::Gone{..}=>(),}}}
{fn f(){use protocol::machine::agenda::Call as It;match v::<protocol::machine::agenda::Call>(){It::QueryAt{..}=>(),It::Review{..}=>(),}}}
{fn f(){use protocol::machine::entries::BlobError as It;match v::<protocol::machine::entries::BlobError>(){It::TooLarge{..}=>(),It::Truncated{..}=>(),It::CommandTooLarge{..}=>(),It::BadKind{..}=>(),}}}
{fn f(){use protocol::machine::entries::EntryKind as It;match v::<protocol::machine::entries::EntryKind>(){It::Skip{..}=>(),It::Command{..}=>(),}}}
{fn f(){use protocol::machine::snapshot::ParseError as It;match v::<protocol::machine::snapshot::ParseError>(){It::NotASnapshot{..}=>(),It::Version{..}=>(),It::OtherMachine{..}=>(),It::OtherPlace{..}=>(),It::Damaged{..}=>(),}}}
{fn f(){use protocol::machine::versions::Stage as It;match v::<protocol::machine::versions::Stage>(){It::Unversioned{..}=>(),It::Trying{..}=>(),It::Refused{..}=>(),It::Waits{..}=>(),It::Current{..}=>(),}}}
{fn f(){use protocol::machine::versions::VersionServiceRequest as It;match v::<protocol::machine::versions::VersionServiceRequest>(){It::Follow{..}=>(),It::Keep{..}=>(),It::Offer{..}=>(),It::HasChanged{..}=>(),It::OpenTrial{..}=>(),}}}
{fn f(){use protocol::machine::versions::VersionServiceResponse as It;match v::<protocol::machine::versions::VersionServiceResponse>(){It::Follow{..}=>(),It::Keep{..}=>(),It::Offer{..}=>(),It::HasChanged{..}=>(),It::OpenTrial{..}=>(),}}}
{fn f(){use protocol::member::MemberServiceRequest as It;match v::<protocol::member::MemberServiceRequest>(){It::Watch{..}=>(),It::Join{..}=>(),It::Leave{..}=>(),It::SetTags{..}=>(),}}}
{fn f(){use protocol::member::MemberServiceResponse as It;match v::<protocol::member::MemberServiceResponse>(){It::Watch{..}=>(),It::Join{..}=>(),It::Leave{..}=>(),It::SetTags{..}=>(),}}}
{fn f(){use protocol::member::State as It;match v::<protocol::member::State>(){It::Alive{..}=>(),It::Suspect{..}=>(),It::Dead{..}=>(),It::Left{..}=>(),}}}
{fn f(){use protocol::member::TagsError as It;match v::<protocol::member::TagsError>(){It::TooLong{..}=>(),It::Unprintable{..}=>(),It::ZeroId{..}=>(),}}}
{fn f(){use protocol::settings::Program as It;match v::<protocol::settings::Program>(){It::Member{..}=>(),It::StateMachine{..}=>(),It::Raft{..}=>(),}}}
{fn f(){use protocol::settings::SettingError as It;match v::<protocol::settings::SettingError>(){It::Usage{..}=>(),It::Value{..}=>(),It::Unreadable{..}=>(),It::Malformed{..}=>(),It::Unknown{..}=>(),}}}
{fn f(){use protocol::settings::Source as It;match v::<protocol::settings::Source>(){It::Flag{..}=>(),It::Environment{..}=>(),It::File{..}=>(),It::Preset{..}=>(),It::Default{..}=>(),}}}
{fn f(){use protocol::settings::log::LogFormat as It;match v::<protocol::settings::log::LogFormat>(){It::Text{..}=>(),It::Json{..}=>(),}}}
{fn f(){use protocol::token::Role as It;match v::<protocol::token::Role>(){It::Read{..}=>(),It::Write{..}=>(),It::Admin{..}=>(),It::Join{..}=>(),}}}
{fn f(){use protocol::wire::ConnectError as It;match v::<protocol::wire::ConnectError>(){It::Io{..}=>(),It::Hello{..}=>(),}}}
{fn f(){use protocol::wire::Endpoint as It;match v::<protocol::wire::Endpoint>(){It::Tcp{..}=>(),It::Unix{..}=>(),}}}
{fn f(){use protocol::wire::HelloError as It;match v::<protocol::wire::HelloError>(){It::Io{..}=>(),It::Timeout{..}=>(),It::NotOutrigger{..}=>(),It::Damaged{..}=>(),It::Refused{..}=>(),It::RefusedByPeer{..}=>(),It::RefusedByNewerPeer{..}=>(),}}}
{fn f(){use protocol::wire::HelloRefusal as It;match v::<protocol::wire::HelloRefusal>(){It::Version{..}=>(),It::Service{..}=>(),It::ForeignCluster{..}=>(),It::WrongNode{..}=>(),It::StaleBoot{..}=>(),It::Busy{..}=>(),It::Unauthenticated{..}=>(),}}}
{fn f(){use protocol::wire::Io as It;match v::<protocol::wire::Io>(){It::Tcp{..}=>(),It::Tls{..}=>(),It::Unix{..}=>(),}}}
{fn f(){use protocol::wire::Listener as It;match v::<protocol::wire::Listener>(){It::Tcp{..}=>(),It::Unix{..}=>(),}}}
{fn f(){use protocol::wire::ServeError as It;match v::<protocol::wire::ServeError>(){It::Hello{..}=>(),It::Connection{..}=>(),}}}
{fn f(){use protocol::wire::Service as It;match v::<protocol::wire::Service>(){It::Peer{..}=>(),It::Client{..}=>(),It::StateMachine{..}=>(),It::Member{..}=>(),It::Health{..}=>(),}}}
{fn f(){use raft::command::Kind as It;match v::<raft::command::Kind>(){It::Apply{..}=>(),It::OpenSession{..}=>(),It::RenewSession{..}=>(),It::CloseSession{..}=>(),It::Quarantine{..}=>(),It::Machine{..}=>(),It::SetTime{..}=>(),It::Level{..}=>(),It::Switch{..}=>(),It::Event{..}=>(),It::Resume{..}=>(),}}}
{fn f(){use raft::consensus::AppendOutcome as It;match v::<raft::consensus::AppendOutcome>(){It::Accepted{..}=>(),It::Rejected{..}=>(),}}}
{fn f(){use raft::consensus::Event as It;match v::<raft::consensus::Event>(){It::RoleChanged{..}=>(),It::LeaderChanged{..}=>(),It::MembershipChanged{..}=>(),It::Dropped{..}=>(),}}}
{fn f(){use raft::consensus::Input as It;match v::<raft::consensus::Input>(){It::Tick{..}=>(),It::Message{..}=>(),It::Propose{..}=>(),It::Read{..}=>(),It::ChangeMembership{..}=>(),It::Bootstrap{..}=>(),It::Synced{..}=>(),It::Fetched{..}=>(),It::LinkLost{..}=>(),It::PeerUnreachable{..}=>(),It::SnapshotFailed{..}=>(),It::Applied{..}=>(),It::Machine{..}=>(),It::SnapshotTaken{..}=>(),It::SnapshotReceived{..}=>(),It::Transfer{..}=>(),It::Campaign{..}=>(),}}}
{fn f(){use raft::consensus::MachineState as It;match v::<raft::consensus::MachineState>(){It::Works{..}=>(),It::Recovering{..}=>(),It::Broken{..}=>(),}}}
{fn f(){use raft::consensus::Message as It;match v::<raft::consensus::Message>(){It::PreVote{..}=>(),It::PreVoteResponse{..}=>(),It::Vote{..}=>(),It::VoteResponse{..}=>(),It::Append{..}=>(),It::AppendResponse{..}=>(),It::InstallSnapshot{..}=>(),It::SnapshotResponse{..}=>(),It::TimeoutNow{..}=>(),}}}
{fn f(){use raft::consensus::Payload as It;match v::<raft::consensus::Payload>(){It::Noop{..}=>(),It::Command{..}=>(),It::Membership{..}=>(),}}}
{fn f(){use raft::consensus::ProposalError as It;match v::<raft::consensus::ProposalError>(){It::NotLeader{..}=>(),It::Busy{..}=>(),It::NotReady{..}=>(),It::ChangeInProgress{..}=>(),It::StaleChange{..}=>(),It::InvalidChange{..}=>(),}}}
{fn f(){use raft::consensus::Raft as It;match v::<raft::consensus::Raft>(){It::Follower{..}=>(),It::PreCandidate{..}=>(),It::Candidate{..}=>(),It::Leader{..}=>(),}}}
{fn f(){use raft::consensus::RoleName as It;match v::<raft::consensus::RoleName>(){It::Follower{..}=>(),It::PreCandidate{..}=>(),It::Candidate{..}=>(),It::Leader{..}=>(),}}}
{fn f(){use raft::fatal::FatalError as It;match v::<raft::fatal::FatalError>(){It::Write{..}=>(),It::Read{..}=>(),It::Snapshot{..}=>(),It::Identity{..}=>(),It::Missing{..}=>(),It::Refused{..}=>(),It::OtherCluster{..}=>(),It::TooSlow{..}=>(),}}}
{fn f(){use raft::membership::autopilot::LeaveAnswer as It;match v::<raft::membership::autopilot::LeaveAnswer>(){It::Out{..}=>(),It::Pending{..}=>(),It::Refused{..}=>(),}}}
{fn f(){use raft::membership::identity::IdentityError as It;match v::<raft::membership::identity::IdentityError>(){It::Io{..}=>(),It::Locked{..}=>(),It::Damaged{..}=>(),It::OtherFormat{..}=>(),It::LogMissing{..}=>(),It::LogOfAnother{..}=>(),It::ForeignCluster{..}=>(),}}}
{fn f(){use raft::membership::peer_list::PeerListError as It;match v::<raft::membership::peer_list::PeerListError>(){It::Unreadable{..}=>(),It::TooLong{..}=>(),It::Malformed{..}=>(),It::Empty{..}=>(),It::TooMany{..}=>(),It::Uneven{..}=>(),It::NoAddress{..}=>(),It::Doubled{..}=>(),It::NoSuchId{..}=>(),}}}
{fn f(){use raft::membership::starts::Proof as It;match v::<raft::membership::starts::Proof>(){It::OtherStart{..}=>(),It::LostEntry{..}=>(),It::RunsTwice{..}=>(),It::LeftBehind{..}=>(),It::Differs{..}=>(),}}}
{fn f(){use raft::network::forward::Failure as It;match v::<raft::network::forward::Failure>(){It::NotLeader{..}=>(),It::Lost{..}=>(),}}}
{fn f(){use raft::network::peer_contract::Forward as It;match v::<raft::network::peer_contract::Forward>(){It::Submit{..}=>(),It::OpenSession{..}=>(),It::ChangeSession{..}=>(),It::Query{..}=>(),It::Operate{..}=>(),It::Leave{..}=>(),}}}
{fn f(){use raft::network::peer_contract::ForwardResponse as It;match v::<raft::network::peer_contract::ForwardResponse>(){It::Submit{..}=>(),It::Query{..}=>(),It::Operate{..}=>(),It::Leave{..}=>(),}}}
{fn f(){use raft::network::peer_contract::PeerServiceRequest as It;match v::<raft::network::peer_contract::PeerServiceRequest>(){It::AppendEntries{..}=>(),It::PreVote{..}=>(),It::RequestVote{..}=>(),It::TimeoutNow{..}=>(),It::Forward{..}=>(),It::ForwardRest{..}=>(),It::OfferSnapshot{..}=>(),It::WriteSnapshot{..}=>(),It::InstallSnapshot{..}=>(),It::Greet{..}=>(),}}}
{fn f(){use raft::network::peer_contract::PeerServiceResponse as It;match v::<raft::network::peer_contract::PeerServiceResponse>(){It::AppendEntries{..}=>(),It::PreVote{..}=>(),It::RequestVote{..}=>(),It::TimeoutNow{..}=>(),It::Forward{..}=>(),It::ForwardRest{..}=>(),It::OfferSnapshot{..}=>(),It::WriteSnapshot{..}=>(),It::InstallSnapshot{..}=>(),It::Greet{..}=>(),}}}
{fn f(){use raft::network::peer_contract::SnapshotRefusal as It;match v::<raft::network::peer_contract::SnapshotRefusal>(){It::Superseded{..}=>(),It::WrongOffset{..}=>(),It::Bad{..}=>(),It::Storage{..}=>(),It::NoRoom{..}=>(),}}}
{fn f(){use raft::pipeline::digest_commits::CaptureRefused as It;match v::<raft::pipeline::digest_commits::CaptureRefused>(){It::Late{..}=>(),It::Superseded{..}=>(),}}}
{fn f(){use raft::pipeline::digest_commits::CommitsEvent as It;match v::<raft::pipeline::digest_commits::CommitsEvent>(){It::Machine{..}=>(),It::Capture{..}=>(),}}}
{fn f(){use raft::pipeline::digest_commits::MachineEvent as It;match v::<raft::pipeline::digest_commits::MachineEvent>(){It::Attached{..}=>(),It::Detached{..}=>(),It::Alive{..}=>(),It::Applied{..}=>(),It::Answered{..}=>(),It::AnsweredSome{..}=>(),It::Checksum{..}=>(),It::Reviewed{..}=>(),It::Restored{..}=>(),}}}
{fn f(){use raft::pipeline::digest_commits::MachineTask as It;match v::<raft::pipeline::digest_commits::MachineTask>(){It::Apply{..}=>(),It::Query{..}=>(),It::Queries{..}=>(),It::Review{..}=>(),It::Checksum{..}=>(),It::Restore{..}=>(),It::Refuse{..}=>(),It::Discard{..}=>(),}}}
{fn f(){use raft::pipeline::digest_entries::EntriesEvent as It;match v::<raft::pipeline::digest_entries::EntriesEvent>(){It::Tick{..}=>(),It::Submit{..}=>(),It::Query{..}=>(),It::CopyAge{..}=>(),It::QueryCopy{..}=>(),It::Proven{..}=>(),It::PeerRequest{..}=>(),It::PeerMessage{..}=>(),It::PeerUnreachable{..}=>(),It::SnapshotFailed{..}=>(),It::LinkLost{..}=>(),It::Synced{..}=>(),It::Fetched{..}=>(),It::ReadLog{..}=>(),It::FeedGone{..}=>(),It::SnapshotTaken{..}=>(),It::CompactionIndex{..}=>(),It::Describe{..}=>(),It::SnapshotReceived{..}=>(),It::GossipMembers{..}=>(),It::Bootstrap{..}=>(),It::Drain{..}=>(),It::Status{..}=>(),It::TransferLeadership{..}=>(),It::Campaign{..}=>(),It::Leave{..}=>(),It::Greet{..}=>(),It::Condition{..}=>(),It::EtcdUrls{..}=>(),It::Compare{..}=>(),It::Effects{..}=>(),It::EffectDropped{..}=>(),It::OwnFiles{..}=>(),It::LacksRoom{..}=>(),}}}
{fn f(){use raft::pipeline::digest_entries::FetchFor as It;match v::<raft::pipeline::digest_entries::FetchFor>(){It::Core{..}=>(),It::Feed{..}=>(),It::Client{..}=>(),}}}
{fn f(){use raft::pipeline::digest_entries::Turn as It;match v::<raft::pipeline::digest_entries::Turn>(){It::First{..}=>(),It::Later{..}=>(),It::Answer{..}=>(),}}}
{fn f(){use raft::pipeline::machine_link::SourceError as It;match v::<raft::pipeline::machine_link::SourceError>(){It::Unavailable{..}=>(),It::Damaged{..}=>(),}}}
{fn f(){use raft::process::RunError as It;match v::<raft::process::RunError>(){It::Identity{..}=>(),It::Key{..}=>(),It::Log{..}=>(),It::Discontinuous{..}=>(),It::LogFailed{..}=>(),It::Snapshots{..}=>(),It::Load{..}=>(),It::LoadNode{..}=>(),It::LoadOverLog{..}=>(),It::LoadItself{..}=>(),It::NothingToLoad{..}=>(),It::UnfinishedLoad{..}=>(),It::StartedWithoutLoad{..}=>(),It::SnapshotDamaged{..}=>(),It::SessionTable{..}=>(),It::Listen{..}=>(),It::ReadyFile{..}=>(),It::System{..}=>(),It::Refused{..}=>(),It::OtherCluster{..}=>(),It::Shortage{..}=>(),It::Panic{..}=>(),}}}
{fn f(){use raft::process::RunMode as It;match v::<raft::process::RunMode>(){It::Run{..}=>(),It::Leave{..}=>(),It::Stop{..}=>(),}}}
{fn f(){use raft::session::SessionTableError as It;match v::<raft::session::SessionTableError>(){It::UnknownVersion{..}=>(),It::Older{..}=>(),It::Malformed{..}=>(),}}}
{fn f(){use raft::session::Verdict as It;match v::<raft::session::Verdict>(){It::Apply{..}=>(),It::Opened{..}=>(),It::Renewed{..}=>(),It::Closed{..}=>(),It::Duplicate{..}=>(),It::Quarantined{..}=>(),It::MachineRecorded{..}=>(),It::TimeSet{..}=>(),It::LevelRaised{..}=>(),It::Switched{..}=>(),It::Noted{..}=>(),It::Refused{..}=>(),}}}
{fn f(){use raft::settings::Bootstrap as It;match v::<raft::settings::Bootstrap>(){It::Window{..}=>(),It::Now{..}=>(),}}}
{fn f(){use raft::settings::ClientAuth as It;match v::<raft::settings::ClientAuth>(){It::Remote{..}=>(),It::All{..}=>(),It::None{..}=>(),}}}
{fn f(){use raft::settings::Discovery as It;match v::<raft::settings::Discovery>(){It::Gossip{..}=>(),It::Peers{..}=>(),}}}
{fn f(){use raft::settings::Timings as It;match v::<raft::settings::Timings>(){It::Default{..}=>(),It::Original{..}=>(),}}}
{fn f(){use raft::snapshots::continuity::LogSnapshotMismatch as It;match v::<raft::snapshots::continuity::LogSnapshotMismatch>(){It::Gap{..}=>(),It::Contradiction{..}=>(),}}}
{fn f(){use raft::snapshots::storage::SnapshotError as It;match v::<raft::snapshots::storage::SnapshotError>(){It::Damaged{..}=>(),It::Foreign{..}=>(),It::UnknownVersion{..}=>(),It::Mismatch{..}=>(),It::Incomplete{..}=>(),It::Gone{..}=>(),It::Busy{..}=>(),It::GivenUp{..}=>(),It::TooLong{..}=>(),It::NoRoom{..}=>(),It::NoSpace{..}=>(),It::Disk{..}=>(),}}}
{fn f(){use raft::wal::Item as It;match v::<raft::wal::Item>(){It::Segment{..}=>(),It::HardState{..}=>(),It::Truncation{..}=>(),It::CommitHint{..}=>(),It::Base{..}=>(),It::Entry{..}=>(),}}}
{fn f(){use raft::wal::OpenError as It;match v::<raft::wal::OpenError>(){It::Damaged{..}=>(),It::UnknownVersion{..}=>(),It::Foreign{..}=>(),It::Locked{..}=>(),It::Option{..}=>(),It::NoSpace{..}=>(),It::Disk{..}=>(),It::Unreadable{..}=>(),}}}
{fn f(){use raft::wal::Question as It;match v::<raft::wal::Question>(){It::Fetch{..}=>(),It::CompactionIndex{..}=>(),It::Weigh{..}=>(),}}}
{fn f(){use raft::wal::ReadError as It;match v::<raft::wal::ReadError>(){It::Compacted{..}=>(),It::Beyond{..}=>(),It::Damaged{..}=>(),It::Disk{..}=>(),It::Stopped{..}=>(),}}}
{fn f(){use raft::wal::Request as It;match v::<raft::wal::Request>(){It::Persist{..}=>(),It::Compact{..}=>(),It::Ask{..}=>(),}}}
{fn f(){use raft::wal::WalEvent as It;match v::<raft::wal::WalEvent>(){It::Synced{..}=>(),It::Fetched{..}=>(),It::CompactionIndex{..}=>(),It::Weighed{..}=>(),It::Failed{..}=>(),}}}
{fn f(){use raft::wal::WriteError as It;match v::<raft::wal::WriteError>(){It::NoSpace{..}=>(),It::Disk{..}=>(),It::InvalidRecord{..}=>(),It::Stopped{..}=>(),It::Panicked{..}=>(),}}}
{fn f(){use raft_client::Error as It;match v::<raft_client::Error>(){It::Refused{..}=>(),It::NoLeader{..}=>(),It::Unknown{..}=>(),It::CommittedNotApplied{..}=>(),It::UnexpectedAnswer{..}=>(),It::Undecided{..}=>(),It::NoAnswer{..}=>(),}}}
{fn f(){use raft_client::Refusal as It;match v::<raft_client::Refusal>(){It::Machine{..}=>(),It::Operation{..}=>(),It::TooLarge{..}=>(),It::Busy{..}=>(),It::WindowFull{..}=>(),It::SessionExpired{..}=>(),It::OutsideWindow{..}=>(),It::AlreadyAcknowledged{..}=>(),It::Compacted{..}=>(),It::ForeignCluster{..}=>(),It::HttpPort{..}=>(),It::Denied{..}=>(),It::LogFilter{..}=>(),It::WrongService{..}=>(),}}}
{fn f(){use raft_client::bench::Kind as It;match v::<raft_client::bench::Kind>(){It::Connection{..}=>(),It::Timeout{..}=>(),It::NotLeader{..}=>(),It::Busy{..}=>(),It::Refused{..}=>(),It::Unknown{..}=>(),It::WrongAnswer{..}=>(),}}}
{fn f(){use replica::Notice as It;match v::<replica::Notice>(){It::BecameLeader{..}=>(),It::LostLeadership{..}=>(),It::MembershipChanged{..}=>(),It::SnapshotStarted{..}=>(),It::SnapshotRestored{..}=>(),It::Missed{..}=>(),}}}
{fn f(){use replica::ReplicaError as It;match v::<replica::ReplicaError>(){It::Raft{..}=>(),It::Machine{..}=>(),It::Directory{..}=>(),It::PathTooLong{..}=>(),It::Thread{..}=>(),It::TooSlow{..}=>(),It::Panicked{..}=>(),}}}
{fn f(){use state_machine::bindings::Encoding as It;match v::<state_machine::bindings::Encoding>(){It::Lines{..}=>(),It::Frames{..}=>(),}}}
{fn f(){use state_machine::bindings::NoAnswer as It;match v::<state_machine::bindings::NoAnswer>(){It::OtherText{..}=>(),It::Invalid{..}=>(),}}}
{fn f(){use state_machine::bindings::error::ProgramError as It;match v::<state_machine::bindings::error::ProgramError>(){It::CannotStart{..}=>(),It::Ended{..}=>(),It::Closed{..}=>(),It::NotConnected{..}=>(),It::Stopped{..}=>(),It::Silent{..}=>(),It::Reported{..}=>(),It::Raised{..}=>(),It::Protocol{..}=>(),It::BadAnswer{..}=>(),It::BadFrame{..}=>(),It::Mismatch{..}=>(),It::Version{..}=>(),It::Leftover{..}=>(),It::System{..}=>(),}}}
{fn f(){use state_machine::daemon::DaemonError as It;match v::<state_machine::daemon::DaemonError>(){It::Directory{..}=>(),It::Locked{..}=>(),It::Listen{..}=>(),It::ReadyFile{..}=>(),It::Machine{..}=>(),It::Thread{..}=>(),}}}
{fn f(){use state_machine::machine::Equality as It;match v::<state_machine::machine::Equality>(){It::Bytes{..}=>(),It::Json{..}=>(),It::UnorderedJson{..}=>(),}}}
{fn f(){use state_machine::machine::MachineError as It;match v::<state_machine::machine::MachineError>(){It::Storage{..}=>(),It::Damaged{..}=>(),It::UnknownFormat{..}=>(),It::Program{..}=>(),}}}
{fn f(){use state_machine::machine::RestoreFailure as It;match v::<state_machine::machine::RestoreFailure>(){It::BadSnapshot{..}=>(),It::CannotStore{..}=>(),It::Machine{..}=>(),}}}
{fn f(){use state_machine::settings::MachineKind as It;match v::<state_machine::settings::MachineKind>(){It::Kv{..}=>(),It::MemoryKv{..}=>(),It::Register{..}=>(),}}}
{fn f(a0:(impl Into<bytes::Bytes>)){let _:protocol::machine::entries::Entry=<protocol::machine::entries::Entry>::with_command(a0);}}
{fn f(a0:(impl Into<std::path::PathBuf>)){let _:protocol::keys::KeyFile=<protocol::keys::KeyFile>::new(a0);}}
{fn f(a0:(impl state_machine::machine::Machine)){let _:std::process::ExitCode=state_machine::serve(a0);}}
{fn f(a0:(impl std::convert::AsRef<std::ffi::OsStr>)){let _:Option<std::ffi::OsString>=protocol::settings::environment::value(a0);}}
{fn f(a0:(impl std::convert::AsRef<std::path::Path>),a2:(impl std::convert::AsRef<std::path::Path>)){let _:Result<raft::settings::Config,protocol::settings::SettingError>=replica::settings(a0,v::<usize>(),a2);}}
{fn f(a0:(impl std::iter::IntoIterator<Item=member::key::Key>)){let _:member::key::KeyRing=<member::key::KeyRing>::new(a0);}}
{fn f(a0:(impl std::iter::IntoIterator<Item=raft::network::forward::ForwardItem>)){let _:Vec<Vec<raft::network::forward::ForwardItem>>=raft::network::forward::batches(a0);}}
{fn f(a0:(impl std::iter::IntoIterator<Item=std::ffi::OsString>)){let _:Option<std::process::ExitCode>=raft::offline::main(a0);}}
{fn f(a1:&(impl serde::Serialize)){let _:_=<protocol::settings::Row>::all(v::<Vec<String>>(),a1,v::<&protocol::settings::Sources>());}}
{fn f(a1:&(impl std::string::ToString)){let _:raft_client::bench::BenchError=<raft_client::bench::BenchError>::new(v::<raft_client::bench::Kind>(),a1);}}
{fn f(a1:(impl std::iter::IntoIterator<Item=raft::pipeline::digest_entries::EntriesEvent>)){let _:()=<raft::pipeline::digest_entries::DigestEntries>::refuse_remaining(v::<&mut raft::pipeline::digest_entries::DigestEntries>(),a1);}}
{fn f(a1:(impl std::iter::Iterator<Item=raft::wal::Request>)){let _:Result<(),raft::wal::WriteError>=<raft::wal::Worker>::work(v::<&mut raft::wal::Worker>(),a1);}}
{fn f(a1:(impl std::ops::Fn(raft::consensus::NodeId)->bool)){let _:bool=<raft::consensus::Membership>::is_quorum(v::<&raft::consensus::Membership>(),a1);}}
{fn f(a2:&(impl serde::Serialize)){let _:state_machine::state::Outcome<String>=<state_machine::state::Context>::effect(v::<&mut state_machine::state::Context>(),v::<&str>(),a2);}}
{fn f(a2:(impl Into<bytes::Bytes>)){let _:String=<state_machine::state::Context>::after(v::<&mut state_machine::state::Context>(),v::<std::time::Duration>(),a2);}}
{fn f(a2:(impl std::fmt::Display),a3:(impl std::fmt::Display)){let _:protocol::settings::SettingError=<protocol::settings::Sources>::wrong(v::<&protocol::settings::Sources>(),v::<&str>(),a2,a3);}}
{fn f(a3:(impl std::ops::Fn(raft::consensus::LogId)->bool)){let _:()=<raft::pipeline::pending::Pending>::expire(v::<&mut raft::pipeline::pending::Pending>(),v::<u64>(),v::<bool>(),a3);}}
{fn f<'a,T>()where T:serde::Deserialize<'a>{let _:_=<protocol::machine::agenda::Effect>::data::<T>(v::<&'a protocol::machine::agenda::Effect>());}}
{fn f<'a>(){let _:protocol::etcd::Operation<'a>=protocol::etcd::Operation::DeleteRange(v::<&'a protocol::etcd::messages::DeleteRangeRequest>());}}
{fn f<'a>(){let _:protocol::etcd::Operation<'a>=protocol::etcd::Operation::Put(v::<&'a protocol::etcd::messages::PutRequest>());}}
{fn f<'a>(){let _:protocol::etcd::Operation<'a>=protocol::etcd::Operation::Range(v::<&'a protocol::etcd::messages::RangeRequest>());}}
{fn f<'a>(){let _:protocol::etcd::Operation<'a>=protocol::etcd::Operation::Txn(v::<&'a protocol::etcd::messages::TxnRequest>());}}
{fn f<'a>(){let _:protocol::kv::table::Slot<'a>=protocol::kv::table::Slot::By(v::<&'a mut i64>());}}
{fn f<'a>(){let _:protocol::kv::table::Slot<'a>=protocol::kv::table::Slot::Expected(v::<&'a mut Option<bytes::Bytes>>());}}
{fn f<'a>(){let _:protocol::kv::table::Slot<'a>=protocol::kv::table::Slot::Index(v::<&'a mut Option<u64>>());}}
{fn f<'a>(){let _:protocol::kv::table::Slot<'a>=protocol::kv::table::Slot::Key(v::<&'a mut bytes::Bytes>());}}
{fn f<'a>(){let _:protocol::kv::table::Slot<'a>=protocol::kv::table::Slot::Operations(v::<&'a mut Vec<protocol::kv::table::Command>>());}}
{fn f<'a>(){let _:protocol::kv::table::Slot<'a>=protocol::kv::table::Slot::Range(v::<&'a mut protocol::kv::list::Range>());}}
{fn f<'a>(){let _:protocol::kv::table::Slot<'a>=protocol::kv::table::Slot::Request(v::<&'a mut Box<protocol::etcd::Request>>());}}
{fn f<'a>(){let _:protocol::kv::table::Slot<'a>=protocol::kv::table::Slot::Ttl(v::<&'a mut u64>());}}
{fn f<'a>(){let _:protocol::kv::table::Slot<'a>=protocol::kv::table::Slot::Value(v::<&'a mut bytes::Bytes>());}}
{fn f<'a>(){let _:protocol::settings::Layers<'a>=protocol::settings::Layers{node_file:v::<Option<&'a protocol::settings::File>>(),presets:v::<&'static [protocol::settings::Preset]>(),retired:v::<&'static [protocol::settings::Retired]>(),other_keys:v::<&'a [String]>()};}}
{fn f<'a>(){use protocol::etcd::Operation as It;match v::<protocol::etcd::Operation<'a>>(){It::Range{..}=>(),It::Put{..}=>(),It::DeleteRange{..}=>(),It::Txn{..}=>(),}}}
{fn f<'a>(a0:(impl std::iter::IntoIterator<Item=&'a mut raft::network::peer_contract::ForwardResponse>)){let _:()=raft::network::forward::bound_answer(a0);}}
{fn f<'a>(a1:(impl std::iter::IntoIterator<Item=&'a str>)){let _:Option<&'a str>=protocol::spelling::nearest(v::<&str>(),a1);}}
{fn f<'de,D,T>()where D:serde::Deserializer<'de>,T:serde::Deserialize<'de>+Default{let _:Result<T,D::Error>=protocol::wire::or_default::<D,T>(v::<D>());}}
{fn f<C>(){let _:protocol::wire::Connection<C>=protocol::wire::Connection{client:v::<C>(),theirs:v::<protocol::wire::Hello>(),closed:v()};}}
{fn f<E>()where E:Into<std::io::Error>{let _:_=<state_machine::machine::MachineError>::storage::<E>(v::<&'static str>());}}
{fn f<E>()where E:state_machine::kv::Engine{let _:state_machine::kv::Kv<E>=<state_machine::kv::Kv<E>>::new(v::<E>());}}
{fn f<E>(){let _:raft::pipeline::StageError<E>=raft::pipeline::StageError::Final(v::<E>());}}
{fn f<E>(){let _:raft::pipeline::StageError<E>=raft::pipeline::StageError::NotLeader{leader:v::<Option<raft::consensus::NodeId>>()};}}
{fn f<E>(){let _:raft::pipeline::StageError<E>=raft::pipeline::StageError::NotReady;}}
{fn f<E>(){use raft::pipeline::StageError as It;match v::<raft::pipeline::StageError<E>>(){It::NotLeader{..}=>(),It::NotReady{..}=>(),It::Final{..}=>(),}}}
{fn f<E>(a1:(impl std::ops::FnMut(protocol::kv::table::Slot<'_>)->Result<(),E>)){let _:Result<protocol::kv::table::Command,E>=<protocol::kv::table::Verb>::command::<E>(v::<&protocol::kv::table::Verb>(),a1);}}
{fn f<L>()where L:state_machine::bindings::program::Launcher{let _:Result<state_machine::bindings::program::Program<L>,state_machine::machine::MachineError>=<state_machine::bindings::program::Program<L>>::new(v::<L>(),v::<&std::path::Path>(),v::<std::time::Duration>());}}
{fn f<L>(a1:(impl state_machine::bindings::program::Performer))where L:state_machine::bindings::program::Launcher{let _:state_machine::bindings::program::Program<L>=<state_machine::bindings::program::Program<L>>::with_performer(v::<state_machine::bindings::program::Program<L>>(),a1);}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:&M=<state_machine::host::Host<M,T>>::machine(v::<&state_machine::host::Host<M,T>>());}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:Option<std::time::Instant>=<state_machine::host::Host<M,T>>::next_expiry(v::<&state_machine::host::Host<M,T>>());}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:Result<(),state_machine::machine::MachineError>=<state_machine::host::Host<M,T>>::recover(v::<&mut state_machine::host::Host<M,T>>(),v::<state_machine::machine::MachineError>());}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:Result<(),state_machine::machine::MachineError>=<state_machine::host::Host<M,T>>::sync(v::<&mut state_machine::host::Host<M,T>>());}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:Result<(Result<protocol::machine::Info,protocol::machine::AttachError>,state_machine::host::ApplyAnswers<T>,),state_machine::machine::MachineError>=<state_machine::host::Host<M,T>>::attach(v::<&mut state_machine::host::Host<M,T>>(),v::<&protocol::machine::Attach>());}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:Result<Option<std::time::Duration>,state_machine::machine::MachineError>=<state_machine::host::Host<M,T>>::check(v::<&mut state_machine::host::Host<M,T>>());}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:Result<Result<(),protocol::machine::AccessError>,state_machine::machine::MachineError>=<state_machine::host::Host<M,T>>::discard(v::<&mut state_machine::host::Host<M,T>>(),v::<&protocol::machine::Discard>());}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:Result<Result<(),protocol::machine::AccessError>,state_machine::machine::MachineError>=<state_machine::host::Host<M,T>>::notify(v::<&mut state_machine::host::Host<M,T>>(),v::<&protocol::machine::Notify>());}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:Result<Result<(protocol::machine::SnapshotInfo,std::sync::Arc<state_machine::host::PinnedSnapshot>,),protocol::machine::SnapshotError>,state_machine::machine::MachineError>=<state_machine::host::Host<M,T>>::begin_snapshot(v::<&mut state_machine::host::Host<M,T>>(),v::<std::time::Instant>(),v::<&protocol::machine::BeginSnapshot>());}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:Result<Result<protocol::machine::CommandResult,protocol::machine::QueryError>,state_machine::machine::MachineError>=<state_machine::host::Host<M,T>>::query(v::<&state_machine::host::Host<M,T>>(),v::<&protocol::machine::Query>());}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:Result<Result<protocol::machine::CommandResult,protocol::machine::QueryError>,state_machine::machine::MachineError>=<state_machine::host::Host<M,T>>::query_at(v::<&state_machine::host::Host<M,T>>(),v::<&protocol::machine::Query>(),v::<Option<u64>>());}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:Result<Result<protocol::machine::Info,protocol::machine::RestoreError>,state_machine::machine::MachineError>=<state_machine::host::Host<M,T>>::finish_restore(v::<&mut state_machine::host::Host<M,T>>(),v::<&protocol::machine::FinishRestore>());}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:Result<Result<protocol::machine::Restoring,protocol::machine::RestoreError>,state_machine::machine::MachineError>=<state_machine::host::Host<M,T>>::begin_restore(v::<&mut state_machine::host::Host<M,T>>(),v::<&protocol::machine::BeginRestore>());}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:Result<Result<protocol::machine::Restoring,protocol::machine::RestoreError>,state_machine::machine::MachineError>=<state_machine::host::Host<M,T>>::write_restore(v::<&mut state_machine::host::Host<M,T>>(),v::<&protocol::machine::WriteRestore>());}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:Result<Result<protocol::machine::ValidationResult,protocol::machine::AccessError>,state_machine::machine::MachineError>=<state_machine::host::Host<M,T>>::validate(v::<&state_machine::host::Host<M,T>>(),v::<&protocol::machine::Validate>());}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:Result<Result<protocol::machine::agenda::Report,protocol::machine::AccessError>,state_machine::machine::MachineError>=<state_machine::host::Host<M,T>>::review(v::<&mut state_machine::host::Host<M,T>>(),v::<u64>(),v::<&protocol::machine::agenda::Review>());}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:Result<state_machine::host::ApplyAnswers<T>,state_machine::machine::MachineError>=<state_machine::host::Host<M,T>>::apply(v::<&mut state_machine::host::Host<M,T>>(),v::<std::time::Instant>(),v::<&protocol::machine::Apply>(),v::<T>());}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:Result<state_machine::host::Host<M,T>,state_machine::machine::MachineError>=<state_machine::host::Host<M,T>>::new(v::<M>(),v::<Box<(dyn state_machine::attachment::AttachmentStore)>>());}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:Result<std::sync::Arc<state_machine::host::PinnedSnapshot>,protocol::machine::SnapshotError>=<state_machine::host::Host<M,T>>::pinned_snapshot(v::<&mut state_machine::host::Host<M,T>>(),v::<std::time::Instant>(),v::<&protocol::machine::ReadSnapshot>());}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:state_machine::host::ApplyAnswers<T>=<state_machine::host::Host<M,T>>::expire(v::<&mut state_machine::host::Host<M,T>>(),v::<std::time::Instant>());}}
{fn f<M,T>(a2:(impl std::ops::FnMut()->bool))where M:state_machine::machine::Machine{let _:Result<Result<protocol::machine::queries::Answers,protocol::machine::QueryError>,state_machine::machine::MachineError>=<state_machine::host::Host<M,T>>::queries(v::<&state_machine::host::Host<M,T>>(),v::<protocol::machine::queries::Queries>(),a2);}}
{fn f<M>()where M:state_machine::machine::Machine{let _:()=<state_machine::worker::MachineHandle<M>>::stop(v::<&state_machine::worker::MachineHandle<M>>());}}
{fn f<M>()where M:state_machine::machine::Machine{let _:bool=<state_machine::worker::MachineHandle<M>>::is_running(v::<&state_machine::worker::MachineHandle<M>>());}}
{fn f<M>()where M:state_machine::machine::Machine{let _:state_machine::server::Connection<M>=<state_machine::server::Connection<M>>::new(v::<state_machine::worker::MachineHandle<M>>());}}
{fn f<M>()where M:state_machine::machine::Machine{let _:std::io::Result<(state_machine::worker::MachineHandle<M>,state_machine::worker::Ended,)>=state_machine::worker::spawn::<M>(v::<state_machine::worker::LiveHost<M>>(),v::<state_machine::worker::SyncPolicy>());}}
{fn f<M>(a0:(impl std::ops::FnOnce(&std::path::Path)->Result<M,state_machine::machine::MachineError>))where M:state_machine::machine::Machine{let _:std::process::ExitCode=state_machine::open_and_serve::<M>(a0);}}
{fn f<M>(a2:(impl std::ops::FnOnce(&mut state_machine::worker::LiveHost<M>)->Result<(),state_machine::machine::MachineError>+Send+'static))where M:state_machine::machine::Machine{let _:Result<(),protocol::machine::AccessError>=<state_machine::worker::MachineHandle<M>>::send(v::<&state_machine::worker::MachineHandle<M>>(),v::<usize>(),a2);}}
{fn f<Req,Resp>()where Req:serde::Serialize,Resp:serde::de::DeserializeOwned{let _:protocol::wire::Transport<tarpc::Response<Resp>,tarpc::ClientMessage<Req>>=protocol::wire::client_transport::<Req,Resp>(v::<protocol::wire::Io>());}}
{fn f<S,R>(){let _:(protocol::client::batch::Sender<S>,protocol::client::batch::Receiver<R>,)=protocol::client::batch::split::<S,R>(v::<protocol::wire::Io>());}}
{fn f<S>()where S:Ord{let _:Option<u64>=<protocol::warning_throttle::WarningThrottle<S>>::may_warn(v::<&mut protocol::warning_throttle::WarningThrottle<S>>(),v::<u64>(),v::<S>());}}
{fn f<S>()where S:protocol::settings::DaemonSettings+'static{let _:_=<protocol::settings::Loaded<S>>::reload_on_sighup(v::<&protocol::settings::Loaded<S>>());}}
{fn f<S>()where S:protocol::settings::DaemonSettings{if let protocol::settings::Loaded{config:it,..}=v::<&protocol::settings::Loaded<S>>(){let _:&S::Config=it;}}}
{fn f<S>()where S:protocol::settings::DaemonSettings{if let protocol::settings::Loaded{settings:it,..}=v::<&protocol::settings::Loaded<S>>(){let _:&S=it;}}}
{fn f<S>()where S:protocol::settings::DaemonSettings{if let protocol::settings::Loaded{sources:it,..}=v::<&protocol::settings::Loaded<S>>(){let _:&protocol::settings::Sources=it;}}}
{fn f<S>()where S:protocol::settings::DaemonSettings{let _:Result<protocol::settings::Loaded<S>,protocol::settings::SettingError>=protocol::settings::load_in_node::<S>(v::<Vec<std::ffi::OsString>>(),v::<Option<&protocol::settings::File>>());}}
{fn f<S>()where S:protocol::settings::DaemonSettings{let _:_=<protocol::settings::Loaded<S>>::print(v::<&protocol::settings::Loaded<S>>());}}
{fn f<S>()where S:state_machine::state::State{let _:&S=<state_machine::state::Simulation<S>>::state(v::<&state_machine::state::Simulation<S>>());}}
{fn f<S>()where S:state_machine::state::State{let _:Vec<protocol::machine::agenda::Effect>=<state_machine::state::Simulation<S>>::effects(v::<&state_machine::state::Simulation<S>>());}}
{fn f<S>()where S:state_machine::state::State{let _:state_machine::state::InMemory<S>=<state_machine::state::InMemory<S>>::new(v::<S>());}}
{fn f<S>()where S:state_machine::state::State{let _:state_machine::state::Outcome<()>=<state_machine::state::Simulation<S>>::advance(v::<&mut state_machine::state::Simulation<S>>(),v::<std::time::Duration>());}}
{fn f<S>()where S:state_machine::state::State{let _:state_machine::state::Outcome<()>=<state_machine::state::Simulation<S>>::finish(v::<&mut state_machine::state::Simulation<S>>(),v::<&protocol::machine::agenda::Effect>(),v::<Result<&str,&str>>());}}
{fn f<S>()where S:state_machine::state::State{let _:state_machine::state::Outcome<()>=<state_machine::state::Simulation<S>>::restart(v::<&mut state_machine::state::Simulation<S>>());}}
{fn f<S>()where S:state_machine::state::State{let _:state_machine::state::Simulation<S>=<state_machine::state::Simulation<S>>::new(v::<S>(),v::<u64>());}}
{fn f<S>()where S:state_machine::state::State{let _:u64=<state_machine::state::Simulation<S>>::time_ms(v::<&state_machine::state::Simulation<S>>());}}
{fn f<S>(a0:(impl std::iter::IntoIterator<Item=(impl Into<std::ffi::OsString>)>))where S:protocol::settings::DaemonSettings{let _:Result<protocol::settings::Loaded<S>,protocol::settings::SettingError>=protocol::settings::load::<S>(a0);}}
{fn f<S>(a0:(impl std::ops::FnOnce(protocol::settings::Loaded<S>)->u8))where S:protocol::settings::DaemonSettings{let _:std::process::ExitCode=protocol::settings::main::<S>(a0);}}
{fn f<S>(a1:(impl Into<bytes::Bytes>))where S:state_machine::state::State{let _:state_machine::state::Outcome=<state_machine::state::Simulation<S>>::submit(v::<&mut state_machine::state::Simulation<S>>(),a1);}}
{fn f<S>(a1:(impl std::convert::AsRef<[u8]>))where S:state_machine::state::State{let _:state_machine::state::Outcome=<state_machine::state::Simulation<S>>::query(v::<&state_machine::state::Simulation<S>>(),a1);}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::ClientServiceRequest,Resp=protocol::client::ClientServiceResponse>{let _:_=<protocol::client::ClientServiceClient<Stub>>::change_session(v::<&protocol::client::ClientServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::client::ChangeSession>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::ClientServiceRequest,Resp=protocol::client::ClientServiceResponse>{let _:_=<protocol::client::ClientServiceClient<Stub>>::introduce(v::<&protocol::client::ClientServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<String>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::ClientServiceRequest,Resp=protocol::client::ClientServiceResponse>{let _:_=<protocol::client::ClientServiceClient<Stub>>::join(v::<&protocol::client::ClientServiceClient<Stub>>(),v::<tarpc::context::Context>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::ClientServiceRequest,Resp=protocol::client::ClientServiceResponse>{let _:_=<protocol::client::ClientServiceClient<Stub>>::log_filter(v::<&protocol::client::ClientServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<Option<String>>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::ClientServiceRequest,Resp=protocol::client::ClientServiceResponse>{let _:_=<protocol::client::ClientServiceClient<Stub>>::members(v::<&protocol::client::ClientServiceClient<Stub>>(),v::<tarpc::context::Context>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::ClientServiceRequest,Resp=protocol::client::ClientServiceResponse>{let _:_=<protocol::client::ClientServiceClient<Stub>>::open_session(v::<&protocol::client::ClientServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::client::OpenSession>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::ClientServiceRequest,Resp=protocol::client::ClientServiceResponse>{let _:_=<protocol::client::ClientServiceClient<Stub>>::operate(v::<&protocol::client::ClientServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::client::operation::Operate>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::ClientServiceRequest,Resp=protocol::client::ClientServiceResponse>{let _:_=<protocol::client::ClientServiceClient<Stub>>::query(v::<&protocol::client::ClientServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::client::Query>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::ClientServiceRequest,Resp=protocol::client::ClientServiceResponse>{let _:_=<protocol::client::ClientServiceClient<Stub>>::set_keys(v::<&protocol::client::ClientServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<String>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::ClientServiceRequest,Resp=protocol::client::ClientServiceResponse>{let _:_=<protocol::client::ClientServiceClient<Stub>>::status(v::<&protocol::client::ClientServiceClient<Stub>>(),v::<tarpc::context::Context>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::ClientServiceRequest,Resp=protocol::client::ClientServiceResponse>{let _:_=<protocol::client::ClientServiceClient<Stub>>::submit(v::<&protocol::client::ClientServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::client::Submit>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::ClientServiceRequest,Resp=protocol::client::ClientServiceResponse>{let _:_=<protocol::client::ClientServiceClient<Stub>>::watch(v::<&protocol::client::ClientServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::client::Watch>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::health::HealthServiceRequest,Resp=protocol::client::health::HealthServiceResponse>{let _:_=<protocol::client::health::HealthServiceClient<Stub>>::health(v::<&protocol::client::health::HealthServiceClient<Stub>>(),v::<tarpc::context::Context>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::health::HealthServiceRequest,Resp=protocol::client::health::HealthServiceResponse>{let _:_=<protocol::client::health::HealthServiceClient<Stub>>::node_status(v::<&protocol::client::health::HealthServiceClient<Stub>>(),v::<tarpc::context::Context>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::health::MonitorServiceRequest,Resp=protocol::client::health::MonitorServiceResponse>{let _:_=<protocol::client::health::MonitorServiceClient<Stub>>::compare(v::<&protocol::client::health::MonitorServiceClient<Stub>>(),v::<tarpc::context::Context>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::health::MonitorServiceRequest,Resp=protocol::client::health::MonitorServiceResponse>{let _:_=<protocol::client::health::MonitorServiceClient<Stub>>::effects(v::<&protocol::client::health::MonitorServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::client::effects::EffectsRequest>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::health::MonitorServiceRequest,Resp=protocol::client::health::MonitorServiceResponse>{let _:_=<protocol::client::health::MonitorServiceClient<Stub>>::effects_status(v::<&protocol::client::health::MonitorServiceClient<Stub>>(),v::<tarpc::context::Context>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::health::MonitorServiceRequest,Resp=protocol::client::health::MonitorServiceResponse>{let _:_=<protocol::client::health::MonitorServiceClient<Stub>>::health(v::<&protocol::client::health::MonitorServiceClient<Stub>>(),v::<tarpc::context::Context>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::health::MonitorServiceRequest,Resp=protocol::client::health::MonitorServiceResponse>{let _:_=<protocol::client::health::MonitorServiceClient<Stub>>::level(v::<&protocol::client::health::MonitorServiceClient<Stub>>(),v::<tarpc::context::Context>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::health::MonitorServiceRequest,Resp=protocol::client::health::MonitorServiceResponse>{let _:_=<protocol::client::health::MonitorServiceClient<Stub>>::node_status(v::<&protocol::client::health::MonitorServiceClient<Stub>>(),v::<tarpc::context::Context>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::health::MonitorServiceRequest,Resp=protocol::client::health::MonitorServiceResponse>{let _:_=<protocol::client::health::MonitorServiceClient<Stub>>::note_backup(v::<&protocol::client::health::MonitorServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::client::backups::BackupNote>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::health::MonitorServiceRequest,Resp=protocol::client::health::MonitorServiceResponse>{let _:_=<protocol::client::health::MonitorServiceClient<Stub>>::program(v::<&protocol::client::health::MonitorServiceClient<Stub>>(),v::<tarpc::context::Context>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::health::MonitorServiceRequest,Resp=protocol::client::health::MonitorServiceResponse>{let _:_=<protocol::client::health::MonitorServiceClient<Stub>>::read_snapshot(v::<&protocol::client::health::MonitorServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<u64>(),v::<u64>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::health::MonitorServiceRequest,Resp=protocol::client::health::MonitorServiceResponse>{let _:_=<protocol::client::health::MonitorServiceClient<Stub>>::report(v::<&protocol::client::health::MonitorServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::client::health::Topic>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::machine::StateMachineServiceRequest,Resp=protocol::machine::StateMachineServiceResponse>{let _:_=<protocol::machine::StateMachineServiceClient<Stub>>::apply(v::<&protocol::machine::StateMachineServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::machine::Apply>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::machine::StateMachineServiceRequest,Resp=protocol::machine::StateMachineServiceResponse>{let _:_=<protocol::machine::StateMachineServiceClient<Stub>>::attach(v::<&protocol::machine::StateMachineServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::machine::Attach>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::machine::StateMachineServiceRequest,Resp=protocol::machine::StateMachineServiceResponse>{let _:_=<protocol::machine::StateMachineServiceClient<Stub>>::begin_restore(v::<&protocol::machine::StateMachineServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::machine::BeginRestore>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::machine::StateMachineServiceRequest,Resp=protocol::machine::StateMachineServiceResponse>{let _:_=<protocol::machine::StateMachineServiceClient<Stub>>::begin_snapshot(v::<&protocol::machine::StateMachineServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::machine::BeginSnapshot>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::machine::StateMachineServiceRequest,Resp=protocol::machine::StateMachineServiceResponse>{let _:_=<protocol::machine::StateMachineServiceClient<Stub>>::discard(v::<&protocol::machine::StateMachineServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::machine::Discard>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::machine::StateMachineServiceRequest,Resp=protocol::machine::StateMachineServiceResponse>{let _:_=<protocol::machine::StateMachineServiceClient<Stub>>::finish_restore(v::<&protocol::machine::StateMachineServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::machine::FinishRestore>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::machine::StateMachineServiceRequest,Resp=protocol::machine::StateMachineServiceResponse>{let _:_=<protocol::machine::StateMachineServiceClient<Stub>>::notify(v::<&protocol::machine::StateMachineServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::machine::Notify>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::machine::StateMachineServiceRequest,Resp=protocol::machine::StateMachineServiceResponse>{let _:_=<protocol::machine::StateMachineServiceClient<Stub>>::query(v::<&protocol::machine::StateMachineServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::machine::Query>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::machine::StateMachineServiceRequest,Resp=protocol::machine::StateMachineServiceResponse>{let _:_=<protocol::machine::StateMachineServiceClient<Stub>>::read_snapshot(v::<&protocol::machine::StateMachineServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::machine::ReadSnapshot>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::machine::StateMachineServiceRequest,Resp=protocol::machine::StateMachineServiceResponse>{let _:_=<protocol::machine::StateMachineServiceClient<Stub>>::validate(v::<&protocol::machine::StateMachineServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::machine::Validate>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::machine::StateMachineServiceRequest,Resp=protocol::machine::StateMachineServiceResponse>{let _:_=<protocol::machine::StateMachineServiceClient<Stub>>::write_restore(v::<&protocol::machine::StateMachineServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::machine::WriteRestore>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::machine::versions::VersionServiceRequest,Resp=protocol::machine::versions::VersionServiceResponse>{let _:_=<protocol::machine::versions::VersionServiceClient<Stub>>::follow(v::<&protocol::machine::versions::VersionServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<Option<protocol::machine::versions::Version>>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::machine::versions::VersionServiceRequest,Resp=protocol::machine::versions::VersionServiceResponse>{let _:_=<protocol::machine::versions::VersionServiceClient<Stub>>::has_changed(v::<&protocol::machine::versions::VersionServiceClient<Stub>>(),v::<tarpc::context::Context>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::machine::versions::VersionServiceRequest,Resp=protocol::machine::versions::VersionServiceResponse>{let _:_=<protocol::machine::versions::VersionServiceClient<Stub>>::keep(v::<&protocol::machine::versions::VersionServiceClient<Stub>>(),v::<tarpc::context::Context>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::machine::versions::VersionServiceRequest,Resp=protocol::machine::versions::VersionServiceResponse>{let _:_=<protocol::machine::versions::VersionServiceClient<Stub>>::offer(v::<&protocol::machine::versions::VersionServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::machine::versions::Version>(),v::<bool>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::machine::versions::VersionServiceRequest,Resp=protocol::machine::versions::VersionServiceResponse>{let _:_=<protocol::machine::versions::VersionServiceClient<Stub>>::open_trial(v::<&protocol::machine::versions::VersionServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::machine::versions::Version>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::member::MemberServiceRequest,Resp=protocol::member::MemberServiceResponse>{let _:_=<protocol::member::MemberServiceClient<Stub>>::join(v::<&protocol::member::MemberServiceClient<Stub>>(),v::<tarpc::context::Context>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::member::MemberServiceRequest,Resp=protocol::member::MemberServiceResponse>{let _:_=<protocol::member::MemberServiceClient<Stub>>::leave(v::<&protocol::member::MemberServiceClient<Stub>>(),v::<tarpc::context::Context>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::member::MemberServiceRequest,Resp=protocol::member::MemberServiceResponse>{let _:_=<protocol::member::MemberServiceClient<Stub>>::set_tags(v::<&protocol::member::MemberServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<protocol::member::Tags>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::member::MemberServiceRequest,Resp=protocol::member::MemberServiceResponse>{let _:_=<protocol::member::MemberServiceClient<Stub>>::watch(v::<&protocol::member::MemberServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<u64>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=raft::network::peer_contract::PeerServiceRequest,Resp=raft::network::peer_contract::PeerServiceResponse>{let _:_=<raft::network::peer_contract::PeerServiceClient<Stub>>::append_entries(v::<&raft::network::peer_contract::PeerServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<raft::network::peer_contract::AppendEntries>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=raft::network::peer_contract::PeerServiceRequest,Resp=raft::network::peer_contract::PeerServiceResponse>{let _:_=<raft::network::peer_contract::PeerServiceClient<Stub>>::forward(v::<&raft::network::peer_contract::PeerServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<Vec<(raft::network::peer_contract::Forward,u32,)>>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=raft::network::peer_contract::PeerServiceRequest,Resp=raft::network::peer_contract::PeerServiceResponse>{let _:_=<raft::network::peer_contract::PeerServiceClient<Stub>>::forward_rest(v::<&raft::network::peer_contract::PeerServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<u64>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=raft::network::peer_contract::PeerServiceRequest,Resp=raft::network::peer_contract::PeerServiceResponse>{let _:_=<raft::network::peer_contract::PeerServiceClient<Stub>>::greet(v::<&raft::network::peer_contract::PeerServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<raft::network::peer_contract::Greeting>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=raft::network::peer_contract::PeerServiceRequest,Resp=raft::network::peer_contract::PeerServiceResponse>{let _:_=<raft::network::peer_contract::PeerServiceClient<Stub>>::install_snapshot(v::<&raft::network::peer_contract::PeerServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<raft::network::peer_contract::InstallSnapshot>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=raft::network::peer_contract::PeerServiceRequest,Resp=raft::network::peer_contract::PeerServiceResponse>{let _:_=<raft::network::peer_contract::PeerServiceClient<Stub>>::offer_snapshot(v::<&raft::network::peer_contract::PeerServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<raft::network::peer_contract::SnapshotOffer>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=raft::network::peer_contract::PeerServiceRequest,Resp=raft::network::peer_contract::PeerServiceResponse>{let _:_=<raft::network::peer_contract::PeerServiceClient<Stub>>::pre_vote(v::<&raft::network::peer_contract::PeerServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<raft::network::peer_contract::Ballot>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=raft::network::peer_contract::PeerServiceRequest,Resp=raft::network::peer_contract::PeerServiceResponse>{let _:_=<raft::network::peer_contract::PeerServiceClient<Stub>>::request_vote(v::<&raft::network::peer_contract::PeerServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<raft::network::peer_contract::Ballot>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=raft::network::peer_contract::PeerServiceRequest,Resp=raft::network::peer_contract::PeerServiceResponse>{let _:_=<raft::network::peer_contract::PeerServiceClient<Stub>>::timeout_now(v::<&raft::network::peer_contract::PeerServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<raft::consensus::Term>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=raft::network::peer_contract::PeerServiceRequest,Resp=raft::network::peer_contract::PeerServiceResponse>{let _:_=<raft::network::peer_contract::PeerServiceClient<Stub>>::write_snapshot(v::<&raft::network::peer_contract::PeerServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<raft::network::peer_contract::SnapshotPiece>());}}
{fn f<T>()where T:PartialOrd+std::fmt::Display{let _:Result<T,protocol::settings::SettingError>=<protocol::settings::Sources>::within::<T>(v::<&protocol::settings::Sources>(),v::<&str>(),v::<T>(),v::<(T,T,)>());}}
{fn f<T>()where T:std::str::FromStr+PartialOrd+std::fmt::Display+Clone+Send+Sync+'static{let _:_=protocol::settings::within::<T>(v::<std::ops::RangeInclusive<T>>());}}
{fn f<T>()where T:tarpc::Transport<tarpc::ClientMessage<protocol::client::ClientServiceRequest>,tarpc::Response<protocol::client::ClientServiceResponse>>{let _:tarpc::client::NewClient<protocol::client::ClientServiceClient,tarpc::client::RequestDispatch<protocol::client::ClientServiceRequest,protocol::client::ClientServiceResponse,T>>=<protocol::client::ClientServiceClient>::new::<T>(v::<tarpc::client::Config>(),v::<T>());}}
{fn f<T>()where T:tarpc::Transport<tarpc::ClientMessage<protocol::client::health::HealthServiceRequest>,tarpc::Response<protocol::client::health::HealthServiceResponse>>{let _:tarpc::client::NewClient<protocol::client::health::HealthServiceClient,tarpc::client::RequestDispatch<protocol::client::health::HealthServiceRequest,protocol::client::health::HealthServiceResponse,T>>=<protocol::client::health::HealthServiceClient>::new::<T>(v::<tarpc::client::Config>(),v::<T>());}}
{fn f<T>()where T:tarpc::Transport<tarpc::ClientMessage<protocol::client::health::MonitorServiceRequest>,tarpc::Response<protocol::client::health::MonitorServiceResponse>>{let _:tarpc::client::NewClient<protocol::client::health::MonitorServiceClient,tarpc::client::RequestDispatch<protocol::client::health::MonitorServiceRequest,protocol::client::health::MonitorServiceResponse,T>>=<protocol::client::health::MonitorServiceClient>::new::<T>(v::<tarpc::client::Config>(),v::<T>());}}
{fn f<T>()where T:tarpc::Transport<tarpc::ClientMessage<protocol::machine::StateMachineServiceRequest>,tarpc::Response<protocol::machine::StateMachineServiceResponse>>{let _:tarpc::client::NewClient<protocol::machine::StateMachineServiceClient,tarpc::client::RequestDispatch<protocol::machine::StateMachineServiceRequest,protocol::machine::StateMachineServiceResponse,T>>=<protocol::machine::StateMachineServiceClient>::new::<T>(v::<tarpc::client::Config>(),v::<T>());}}
{fn f<T>()where T:tarpc::Transport<tarpc::ClientMessage<protocol::machine::versions::VersionServiceRequest>,tarpc::Response<protocol::machine::versions::VersionServiceResponse>>{let _:tarpc::client::NewClient<protocol::machine::versions::VersionServiceClient,tarpc::client::RequestDispatch<protocol::machine::versions::VersionServiceRequest,protocol::machine::versions::VersionServiceResponse,T>>=<protocol::machine::versions::VersionServiceClient>::new::<T>(v::<tarpc::client::Config>(),v::<T>());}}
{fn f<T>()where T:tarpc::Transport<tarpc::ClientMessage<protocol::member::MemberServiceRequest>,tarpc::Response<protocol::member::MemberServiceResponse>>{let _:tarpc::client::NewClient<protocol::member::MemberServiceClient,tarpc::client::RequestDispatch<protocol::member::MemberServiceRequest,protocol::member::MemberServiceResponse,T>>=<protocol::member::MemberServiceClient>::new::<T>(v::<tarpc::client::Config>(),v::<T>());}}
{fn f<T>()where T:tarpc::Transport<tarpc::ClientMessage<raft::network::peer_contract::PeerServiceRequest>,tarpc::Response<raft::network::peer_contract::PeerServiceResponse>>{let _:tarpc::client::NewClient<raft::network::peer_contract::PeerServiceClient,tarpc::client::RequestDispatch<raft::network::peer_contract::PeerServiceRequest,raft::network::peer_contract::PeerServiceResponse,T>>=<raft::network::peer_contract::PeerServiceClient>::new::<T>(v::<tarpc::client::Config>(),v::<T>());}}
{fn f<T>(){let _:raft::network::peer_contract::Reply<T>=raft::network::peer_contract::Reply{term:v::<raft::consensus::Term>(),response:v::<T>()};}}
{fn f<T>(){let _:raft_client::Answer<T>=raft_client::Answer{read_index:v::<u64>(),result:v::<T>()};}}
{fn f<T>(){let _:raft_client::Receipt<T>=raft_client::Receipt{command_id:v::<protocol::client::CommandId>(),index:v::<u64>(),result:v::<Option<T>>()};}}
{fn f<T>(){let _:raft_client::Recent<T>=raft_client::Recent{answer:v::<raft_client::Answer<T>>(),stale:v::<std::time::Duration>()};}}
{fn f<T>(a0:(impl std::ops::FnMut()->std::io::Result<T>)){let _:std::io::Result<T>=protocol::shortage::retry::<T>(a0);}}
{fn f<This:protocol::client::ClientService>(){let _:protocol::client::ServeClientService<This>=<This as protocol::client::ClientService>::serve(v::<This>());}}
{fn f<This:protocol::client::health::HealthService>(){let _:protocol::client::health::ServeHealthService<This>=<This as protocol::client::health::HealthService>::serve(v::<This>());}}
{fn f<This:protocol::client::health::MonitorService>(){let _:protocol::client::health::ServeMonitorService<This>=<This as protocol::client::health::MonitorService>::serve(v::<This>());}}
{fn f<This:protocol::etcd::Call>(){let _:&<This as protocol::etcd::Call>::Answer;}}
{fn f<This:protocol::etcd::Call>(){let _:Result<This::Answer,protocol::kv::command::MalformedAnswer>=<This as protocol::etcd::Call>::decode_answer(v::<bytes::Bytes>());}}
{fn f<This:protocol::etcd::Json>(){let _:Result<This,String>=<This as protocol::etcd::Json>::from_json(v::<serde_json::Value>(),v::<&[&str]>());}}
{fn f<This:protocol::etcd::Json>(){let _:serde_json::Value=<This as protocol::etcd::Json>::to_json(v::<&This>(),v::<&[&str]>());}}
{fn f<This:protocol::machine::StateMachineService>(){let _:protocol::machine::ServeStateMachineService<This>=<This as protocol::machine::StateMachineService>::serve(v::<This>());}}
{fn f<This:protocol::machine::versions::VersionService>(){let _:protocol::machine::versions::ServeVersionService<This>=<This as protocol::machine::versions::VersionService>::serve(v::<This>());}}
{fn f<This:protocol::member::MemberService>(){let _:protocol::member::ServeMemberService<This>=<This as protocol::member::MemberService>::serve(v::<This>());}}
{fn f<This:protocol::settings::DaemonSettings>(){let _:&&'static [protocol::settings::Preset]=&<This as protocol::settings::DaemonSettings>::PRESETS;}}
{fn f<This:protocol::settings::DaemonSettings>(){let _:&&'static [protocol::settings::Retired]=&<This as protocol::settings::DaemonSettings>::RETIRED;}}
{fn f<This:protocol::settings::DaemonSettings>(){let _:&<This as protocol::settings::DaemonSettings>::Config;}}
{fn f<This:protocol::settings::DaemonSettings>(){let _:&protocol::settings::Common=<This as protocol::settings::DaemonSettings>::common(v::<&This>());}}
{fn f<This:protocol::settings::DaemonSettings>(){let _:Result<This::Config,protocol::settings::SettingError>=<This as protocol::settings::DaemonSettings>::check(v::<&mut This>(),v::<&protocol::settings::Sources>());}}
{fn f<This:raft::network::peer_contract::PeerService>(){let _:raft::network::peer_contract::ServePeerService<This>=<This as raft::network::peer_contract::PeerService>::serve(v::<This>());}}
{fn f<This:raft::pipeline::machine_link::SnapshotSource>(){let _:Result<raft::pipeline::machine_link::SnapshotPieces,raft::pipeline::machine_link::SourceError>=<This as raft::pipeline::machine_link::SnapshotSource>::open(v::<&This>(),v::<&raft::consensus::SnapshotMeta>());}}
{fn f<This:raft::wal::Disk>(){let _:std::io::Result<()>=<This as raft::wal::Disk>::create_dir(v::<&This>(),v::<&std::path::Path>());}}
{fn f<This:raft::wal::Disk>(){let _:std::io::Result<()>=<This as raft::wal::Disk>::remove(v::<&This>(),v::<&std::path::Path>());}}
{fn f<This:raft::wal::Disk>(){let _:std::io::Result<()>=<This as raft::wal::Disk>::rename(v::<&This>(),v::<&std::path::Path>(),v::<&std::path::Path>());}}
{fn f<This:raft::wal::Disk>(){let _:std::io::Result<()>=<This as raft::wal::Disk>::sync_dir(v::<&This>(),v::<&std::path::Path>());}}
{fn f<This:raft::wal::Disk>(){let _:std::io::Result<Box<(dyn Send)>>=<This as raft::wal::Disk>::lock(v::<&This>(),v::<&std::path::Path>());}}
{fn f<This:raft::wal::Disk>(){let _:std::io::Result<Box<(dyn raft::wal::DiskFile)>>=<This as raft::wal::Disk>::create(v::<&This>(),v::<&std::path::Path>());}}
{fn f<This:raft::wal::Disk>(){let _:std::io::Result<Box<(dyn raft::wal::DiskFile)>>=<This as raft::wal::Disk>::open(v::<&This>(),v::<&std::path::Path>());}}
{fn f<This:raft::wal::Disk>(){let _:std::io::Result<Box<(dyn raft::wal::DiskFile)>>=<This as raft::wal::Disk>::open_to_read(v::<&This>(),v::<&std::path::Path>());}}
{fn f<This:raft::wal::Disk>(){let _:std::io::Result<Vec<String>>=<This as raft::wal::Disk>::list(v::<&This>(),v::<&std::path::Path>());}}
{fn f<This:raft::wal::Disk>(){let _:std::io::Result<u64>=<This as raft::wal::Disk>::free_bytes(v::<&This>(),v::<&std::path::Path>());}}
{fn f<This:raft::wal::DiskFile>(){let _:std::io::Result<()>=<This as raft::wal::DiskFile>::read_at(v::<&This>(),v::<&mut [u8]>(),v::<u64>());}}
{fn f<This:raft::wal::DiskFile>(){let _:std::io::Result<()>=<This as raft::wal::DiskFile>::resize(v::<&This>(),v::<u64>());}}
{fn f<This:raft::wal::DiskFile>(){let _:std::io::Result<()>=<This as raft::wal::DiskFile>::sync_data(v::<&This>());}}
{fn f<This:raft::wal::DiskFile>(){let _:std::io::Result<()>=<This as raft::wal::DiskFile>::write_at(v::<&This>(),v::<&[u8]>(),v::<u64>());}}
{fn f<This:raft::wal::DiskFile>(){let _:std::io::Result<u64>=<This as raft::wal::DiskFile>::size_bytes(v::<&This>());}}
{fn f<This:raft_client::bench::Target>(){let _:_=<This as raft_client::bench::Target>::get(v::<&mut This>(),v::<usize>());}}
{fn f<This:raft_client::bench::Target>(){let _:_=<This as raft_client::bench::Target>::put(v::<&mut This>(),v::<usize>());}}
{fn f<This:state_machine::attachment::AttachmentStore>(){let _:Result<(),state_machine::machine::MachineError>=<This as state_machine::attachment::AttachmentStore>::remove(v::<&mut This>());}}
{fn f<This:state_machine::attachment::AttachmentStore>(){let _:Result<(),state_machine::machine::MachineError>=<This as state_machine::attachment::AttachmentStore>::store(v::<&mut This>(),v::<&state_machine::machine::Attachment>());}}
{fn f<This:state_machine::attachment::AttachmentStore>(){let _:Result<Option<state_machine::machine::Attachment>,state_machine::machine::MachineError>=<This as state_machine::attachment::AttachmentStore>::load(v::<&This>());}}
{fn f<This:state_machine::bindings::program::Conversation>(){let _:()=<This as state_machine::bindings::program::Conversation>::kill(v::<&mut This>());}}
{fn f<This:state_machine::bindings::program::Conversation>(){let _:Result<(),state_machine::bindings::error::ProgramError>=<This as state_machine::bindings::program::Conversation>::check(v::<&mut This>());}}
{fn f<This:state_machine::bindings::program::Conversation>(){let _:Result<state_machine::bindings::Answer,state_machine::bindings::error::ProgramError>=<This as state_machine::bindings::program::Conversation>::ask(v::<&mut This>(),v::<&'static str>(),v::<u64>(),v::<&state_machine::bindings::Message>(),v::<std::time::Duration>());}}
{fn f<This:state_machine::bindings::program::Conversation>(){let _:Result<std::sync::mpsc::Receiver<state_machine::bindings::Answer>,state_machine::bindings::error::ProgramError>=<This as state_machine::bindings::program::Conversation>::ask_late(v::<&mut This>(),v::<&'static str>(),v::<u64>(),v::<&state_machine::bindings::Message>(),v::<std::time::Duration>());}}
{fn f<This:state_machine::bindings::program::Launcher>(){let _:&<This as state_machine::bindings::program::Launcher>::Running;}}
{fn f<This:state_machine::bindings::program::Launcher>(){let _:()=<This as state_machine::bindings::program::Launcher>::set_command(v::<&mut This>(),v::<Vec<std::ffi::OsString>>());}}
{fn f<This:state_machine::bindings::program::Launcher>(){let _:Result<This::Running,state_machine::bindings::error::ProgramError>=<This as state_machine::bindings::program::Launcher>::launch(v::<&mut This>());}}
{fn f<This:state_machine::bindings::program::Launcher>(){let _:state_machine::bindings::Encoding=<This as state_machine::bindings::program::Launcher>::encoding(v::<&This>());}}
{fn f<This:state_machine::bindings::program::Launcher>(){let _:std::time::Instant=<This as state_machine::bindings::program::Launcher>::now(v::<&This>());}}
{fn f<This:state_machine::bindings::program::Performer>(){let _:std::sync::mpsc::Receiver<protocol::machine::agenda::Attempt>=<This as state_machine::bindings::program::Performer>::begin(v::<&mut This>(),v::<protocol::machine::agenda::Effect>(),v::<u32>(),v::<state_machine::machine::Attachment>(),v::<Option<protocol::machine::versions::Version>>());}}
{fn f<This:state_machine::kv::Engine>(){let _:()=<This as state_machine::kv::Engine>::abandon_restore(v::<&mut This>());}}
{fn f<This:state_machine::kv::Engine>(){let _:Result<(),state_machine::machine::MachineError>=<This as state_machine::kv::Engine>::begin_sync(v::<&mut This>());}}
{fn f<This:state_machine::kv::Engine>(){let _:Result<(),state_machine::machine::MachineError>=<This as state_machine::kv::Engine>::sync(v::<&mut This>());}}
{fn f<This:state_machine::kv::Engine>(){let _:Result<(),state_machine::machine::MachineError>=<This as state_machine::kv::Engine>::write(v::<&mut This>(),v::<state_machine::kv::Changes>(),v::<protocol::machine::LogId>());}}
{fn f<This:state_machine::kv::Engine>(){let _:Result<(),state_machine::machine::RestoreFailure>=<This as state_machine::kv::Engine>::begin_restore(v::<&mut This>());}}
{fn f<This:state_machine::kv::Engine>(){let _:Result<(),state_machine::machine::RestoreFailure>=<This as state_machine::kv::Engine>::finish_restore(v::<&mut This>(),v::<protocol::machine::LogId>());}}
{fn f<This:state_machine::kv::Engine>(){let _:Result<(),state_machine::machine::RestoreFailure>=<This as state_machine::kv::Engine>::write_restore(v::<&mut This>(),v::<Vec<state_machine::kv::Pair>>());}}
{fn f<This:state_machine::kv::Engine>(){let _:Result<Option<bytes::Bytes>,state_machine::machine::MachineError>=<This as state_machine::kv::Engine>::get(v::<&This>(),v::<&[u8]>());}}
{fn f<This:state_machine::kv::Engine>(){let _:Result<bool,state_machine::machine::MachineError>=<This as state_machine::kv::Engine>::poll(v::<&mut This>());}}
{fn f<This:state_machine::kv::Engine>(){let _:bool=<This as state_machine::kv::Engine>::has_room(v::<&This>());}}
{fn f<This:state_machine::kv::Engine>(){let _:bool=<This as state_machine::kv::Engine>::is_small(v::<&This>());}}
{fn f<This:state_machine::kv::Engine>(){let _:protocol::machine::LogId=<This as state_machine::kv::Engine>::applied(v::<&This>());}}
{fn f<This:state_machine::kv::Engine>(){let _:state_machine::kv::Pairs=<This as state_machine::kv::Engine>::pairs_from(v::<&This>(),v::<std::ops::Bound<&[u8]>>());}}
{fn f<This:state_machine::kv::Engine>(){let _:u64=<This as state_machine::kv::Engine>::durable_index(v::<&This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:&'static str=<This as state_machine::machine::Machine>::name(v::<&This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:&'static str=<This as state_machine::machine::Machine>::version(v::<&This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:()=<This as state_machine::machine::Machine>::abandon_restore(v::<&mut This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Option<[u8;32]>=<This as state_machine::machine::Machine>::digest(v::<&This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Option<protocol::machine::agenda::Agenda>=<This as state_machine::machine::Machine>::agenda(v::<&This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Option<protocol::machine::versions::Version>=<This as state_machine::machine::Machine>::program_version(v::<&This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Option<u64>=<This as state_machine::machine::Machine>::poison(v::<&This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Result<(),state_machine::machine::MachineError>=<This as state_machine::machine::Machine>::begin_sync(v::<&mut This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Result<(),state_machine::machine::MachineError>=<This as state_machine::machine::Machine>::notify(v::<&mut This>(),v::<&protocol::machine::Notice>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Result<(),state_machine::machine::MachineError>=<This as state_machine::machine::Machine>::recover(v::<&mut This>(),v::<state_machine::machine::MachineError>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Result<(),state_machine::machine::MachineError>=<This as state_machine::machine::Machine>::start(v::<&mut This>(),v::<&state_machine::machine::Attachment>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Result<(),state_machine::machine::MachineError>=<This as state_machine::machine::Machine>::sync(v::<&mut This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Result<(),state_machine::machine::RestoreFailure>=<This as state_machine::machine::Machine>::begin_restore(v::<&mut This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Result<(),state_machine::machine::RestoreFailure>=<This as state_machine::machine::Machine>::finish_restore(v::<&mut This>(),v::<protocol::machine::LogId>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Result<(),state_machine::machine::RestoreFailure>=<This as state_machine::machine::Machine>::write_restore(v::<&mut This>(),v::<&[u8]>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Result<Box<(dyn std::io::Read+Send)>,state_machine::machine::MachineError>=<This as state_machine::machine::Machine>::snapshot(v::<&This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Result<Option<state_machine::machine::Comparable>,state_machine::machine::MachineError>=<This as state_machine::machine::Machine>::comparable(v::<&This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Result<Option<std::time::Duration>,state_machine::machine::MachineError>=<This as state_machine::machine::Machine>::check(v::<&mut This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Result<Vec<protocol::machine::CommandResult>,state_machine::machine::MachineError>=<This as state_machine::machine::Machine>::apply(v::<&mut This>(),v::<&[protocol::machine::entries::Entry]>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Result<protocol::machine::CommandResult,state_machine::machine::MachineError>=<This as state_machine::machine::Machine>::query(v::<&This>(),v::<&bytes::Bytes>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Result<protocol::machine::CommandResult,state_machine::machine::MachineError>=<This as state_machine::machine::Machine>::query_at(v::<&This>(),v::<&bytes::Bytes>(),v::<u64>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Result<protocol::machine::ValidationResult,state_machine::machine::MachineError>=<This as state_machine::machine::Machine>::validate(v::<&This>(),v::<&bytes::Bytes>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Result<state_machine::machine::Listed,state_machine::machine::MachineError>=<This as state_machine::machine::Machine>::effects(v::<&This>(),v::<protocol::machine::agenda::Position>(),v::<usize>());}}
{fn f<This:state_machine::machine::Machine>(){let _:bool=<This as state_machine::machine::Machine>::is_quick(v::<&This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:bool=<This as state_machine::machine::Machine>::is_running(v::<&This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:bool=<This as state_machine::machine::Machine>::is_small(v::<&This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:bool=<This as state_machine::machine::Machine>::panics_only_at_commands(v::<&This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:bool=<This as state_machine::machine::Machine>::wants_snapshot(v::<&This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:protocol::machine::LogId=<This as state_machine::machine::Machine>::applied(v::<&This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:std::sync::mpsc::Receiver<protocol::machine::agenda::Attempt>=<This as state_machine::machine::Machine>::perform(v::<&mut This>(),v::<protocol::machine::agenda::Effect>(),v::<u32>());}}
{fn f<This:state_machine::machine::Machine>(){let _:u64=<This as state_machine::machine::Machine>::durable_index(v::<&This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:u64=<This as state_machine::machine::Machine>::validate_from_bytes(v::<&This>());}}
{fn f<This:state_machine::state::State>(){let _:&&'static str=&<This as state_machine::state::State>::NAME;}}
{fn f<This:state_machine::state::State>(){let _:&Option<state_machine::machine::Equality>=&<This as state_machine::state::State>::EQUALITY;}}
{fn f<This:state_machine::state::State>(){let _:()=<This as state_machine::state::State>::performed(v::<&mut This>(),v::<&protocol::machine::agenda::Effect>(),v::<Result<&str,&str>>(),v::<&mut state_machine::state::Context>());}}
{fn f<This:state_machine::state::State>(){let _:state_machine::state::Outcome<String>=<This as state_machine::state::State>::perform(v::<&protocol::machine::agenda::Effect>(),v::<u32>());}}
{fn f<This:state_machine::state::State>(){let _:state_machine::state::Outcome<This>=<This as state_machine::state::State>::load(v::<&[u8]>());}}
{fn f<This:state_machine::state::State>(){let _:state_machine::state::Outcome=<This as state_machine::state::State>::apply(v::<&mut This>(),v::<&[u8]>(),v::<&mut state_machine::state::Context>());}}
{fn f<This:state_machine::state::State>(){let _:state_machine::state::Outcome=<This as state_machine::state::State>::query(v::<&This>(),v::<&[u8]>());}}
{fn f<This:state_machine::state::State>(){let _:state_machine::state::Outcome=<This as state_machine::state::State>::query_at(v::<&This>(),v::<&[u8]>(),v::<u64>());}}
{fn f<This:state_machine::state::State>(){let _:state_machine::state::Outcome=<This as state_machine::state::State>::save(v::<&This>());}}
use protocol::client::operator as _;
use protocol::client::operator::CallError as _;
use protocol::client::operator::Described as _;
use protocol::client::operator::Operator as _;
use protocol::client::operator::OperatorService as _;
use protocol::client::operator::OperatorServiceClient as _;
use protocol::client::operator::OperatorServiceRequest as _;
use protocol::client::operator::OperatorServiceResponse as _;
use protocol::client::operator::OperatorServiceStub as _;
use protocol::client::operator::Request as _;
use protocol::client::operator::ServeOperatorService as _;
use protocol::client::operator::VERSION as _;
use protocol::client::schedules as _;
use protocol::client::schedules::MAX_SCHEDULES as _;
use protocol::client::schedules::Schedules as _;
use protocol::client::schedules::UNNAMED as _;
use protocol::client::schedules::safe_name as _;
use protocol::release as _;
use protocol::release::NUMBER as _;
use protocol::release::commit as _;
use protocol::release::set_commit as _;
use protocol::release::version as _;
use raft::process::GRACE_VARIABLE as _;
use raft::process::effects_grace as _;
use raft::process::level_hold as _;
use raft::process::level_hold::set as _;
use raft_client::command::LOCK_KEEPER as _;
{async fn f(){let _:Result<protocol::client::operator::Operator,protocol::client::operator::CallError>=<protocol::client::operator::Operator>::connect(v::<&protocol::wire::Endpoint>(),v::<Option<&protocol::wire::Credentials>>(),v::<u128>(),v::<std::time::Duration>()).await;}}
{async fn f<T>()where T:serde::de::DeserializeOwned{let _:Result<T,protocol::client::operator::CallError>=<protocol::client::operator::Operator>::call::<T>(v::<&protocol::client::operator::Operator>(),v::<&protocol::client::operator::Request>(),v::<std::time::Duration>()).await;}}
{async fn f<This:protocol::client::operator::OperatorService>(){let _:Result<String,String>=<This as protocol::client::operator::OperatorService>::call(v::<This>(),v::<tarpc::context::Context>(),v::<String>()).await;}}
{fn f()where protocol::client::operator::CallError:Clone+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::client::operator::Described:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::operator::Operator:Clone+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::client::operator::OperatorServiceRequest:Send+Sync+serde::Serialize+std::fmt::Debug+tarpc::RequestName{}}
{fn f()where protocol::client::operator::OperatorServiceResponse:Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::operator::Request:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::schedules::Schedules:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f(){if let protocol::client::operator::Described{entries:it,..}=v::<&protocol::client::operator::Described>(){let _:&Vec<(u64,String,)>=it;}}}
{fn f(){if let protocol::client::operator::Described{next:it,..}=v::<&protocol::client::operator::Described>(){let _:&u64=it;}}}
{fn f(){let _:&&str=&protocol::client::schedules::UNNAMED;}}
{fn f(){let _:&&str=&protocol::release::NUMBER;}}
{fn f(){let _:&&str=&raft::process::GRACE_VARIABLE;}}
{fn f(){let _:&&str=&raft_client::command::LOCK_KEEPER;}}
{fn f(){let _:&'static str=protocol::release::version();}}
{fn f(){let _:&u8=&protocol::client::operator::VERSION;}}
{fn f(){let _:&usize=&protocol::client::schedules::MAX_SCHEDULES;}}
{fn f(){let _:()=<protocol::client::schedules::Schedules>::merge(v::<&mut protocol::client::schedules::Schedules>(),v::<protocol::client::schedules::Schedules>());}}
{fn f(){let _:()=protocol::release::set_commit(v::<&str>());}}
{fn f(){let _:Option<&'static str>=protocol::release::commit();}}
{fn f(){let _:Option<String>=<raft::pipeline::digest_entries::Condition>::hold_warning(v::<&raft::pipeline::digest_entries::Condition>(),v::<&raft::consensus::Status>());}}
{fn f(){let _:Result<(),String>=<protocol::client::schedules::Schedules>::note(v::<&mut protocol::client::schedules::Schedules>(),v::<&str>(),v::<protocol::client::backups::BackupNote>(),v::<u64>());}}
{fn f(){let _:Result<u64,String>=<state_machine::machine::Comparable>::checksum(v::<state_machine::machine::Comparable>());}}
{fn f(){let _:String=protocol::client::schedules::safe_name(v::<&str>());}}
{fn f(){let _:Vec<String>=<protocol::client::schedules::Schedules>::lines(v::<&protocol::client::schedules::Schedules>(),v::<u64>());}}
{fn f(){let _:_=<protocol::client::schedules::Schedules>::each(v::<&protocol::client::schedules::Schedules>());}}
{fn f(){let _:_=<protocol::client::schedules::Schedules>::warnings(v::<&protocol::client::schedules::Schedules>(),v::<u64>());}}
{fn f(){let _:bool=<protocol::client::schedules::Schedules>::forget(v::<&mut protocol::client::schedules::Schedules>(),v::<&str>());}}
{fn f(){let _:protocol::client::backups::Backups=<protocol::client::schedules::Schedules>::summary(v::<&protocol::client::schedules::Schedules>());}}
{fn f(){let _:raft::pipeline::digest_entries::DigestEntries=<raft::pipeline::digest_entries::DigestEntries>::with_level_hold(v::<raft::pipeline::digest_entries::DigestEntries>(),v::<std::sync::Arc<std::sync::atomic::AtomicBool>>());}}
{fn f(){let _:std::io::Result<()>=raft::process::level_hold::set(v::<&std::path::Path>(),v::<bool>());}}
{fn f(){let _:std::time::Duration=raft::process::effects_grace();}}
{fn f(){let _=protocol::client::operator::CallError::Failed(v::<String>());}}
{fn f(){let _=protocol::client::operator::CallError::NoAnswer(v::<String>());}}
{fn f(){let _=protocol::client::operator::CallError::OlderRelease;}}
{fn f(){let _=protocol::client::operator::OperatorServiceRequest::Call{request:v::<String>()};}}
{fn f(){let _=protocol::client::operator::OperatorServiceResponse::Call(v::<Result<String,String>>());}}
{fn f(){let _=protocol::client::operator::Request::Describe{from:v::<u64>()};}}
{fn f(){let _=protocol::client::operator::Request::ForgetBackups{schedule:v::<String>()};}}
{fn f(){let _=protocol::client::operator::Request::NoteBackup{schedule:v::<String>(),note:v::<protocol::client::backups::BackupNote>()};}}
{fn f(){let _=protocol::client::operator::Request::Remove{node:v::<u64>()};}}
{fn f(){let _=protocol::client::operator::Request::StaleSnapshot;}}
{fn f(){use protocol::client::operator::OperatorServiceRequest as It;match v::<protocol::client::operator::OperatorServiceRequest>(){It::Call{..}=>(),}}}
{fn f(){use protocol::client::operator::OperatorServiceResponse as It;match v::<protocol::client::operator::OperatorServiceResponse>(){It::Call{..}=>(),}}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:Result<Result<state_machine::machine::Comparable,String>,state_machine::machine::MachineError>=<state_machine::host::Host<M,T>>::comparable(v::<&state_machine::host::Host<M,T>>(),v::<u64>());}}
{fn f<Stub>()where Stub:tarpc::client::stub::Stub<Req=protocol::client::operator::OperatorServiceRequest,Resp=protocol::client::operator::OperatorServiceResponse>{let _:_=<protocol::client::operator::OperatorServiceClient<Stub>>::call(v::<&protocol::client::operator::OperatorServiceClient<Stub>>(),v::<tarpc::context::Context>(),v::<String>());}}
{fn f<T>()where T:tarpc::Transport<tarpc::ClientMessage<protocol::client::operator::OperatorServiceRequest>,tarpc::Response<protocol::client::operator::OperatorServiceResponse>>{let _:tarpc::client::NewClient<protocol::client::operator::OperatorServiceClient,tarpc::client::RequestDispatch<protocol::client::operator::OperatorServiceRequest,protocol::client::operator::OperatorServiceResponse,T>>=<protocol::client::operator::OperatorServiceClient>::new::<T>(v::<tarpc::client::Config>(),v::<T>());}}
{fn f<This:protocol::client::operator::OperatorService>(){let _:protocol::client::operator::ServeOperatorService<This>=<This as protocol::client::operator::OperatorService>::serve(v::<This>());}}
use protocol::compat as _;
use protocol::compat::Fault as _;
use protocol::compat::MachineState as _;
use protocol::compat::Resignation as _;
use protocol::compat::Role as _;
use protocol::compat::Seat as _;
use raft_client::command::upload as _;
{async fn f(a2:(impl std::ops::FnOnce(&mut tokio::process::Command))){let _:std::io::Result<()>=raft_client::command::upload(v::<std::fs::File>(),v::<&[std::ffi::OsString]>(),a2,v::<std::time::Duration>()).await;}}
{fn f()where protocol::compat::Fault:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::compat::MachineState:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::compat::Resignation:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::compat::Role:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::compat::Seat:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f(){let _:bool=<protocol::client::MemberStatus>::is_alive(v::<&protocol::client::MemberStatus>());}}
{fn f(){let _:bool=<protocol::client::NodeStatus>::is_leader(v::<&protocol::client::NodeStatus>());}}
{fn f(){let _:bool=<protocol::compat::Fault>::is_in(v::<protocol::compat::Fault>(),v::<&str>());}}
{fn f(){let _:bool=<protocol::compat::MachineState>::is_normal(v::<protocol::compat::MachineState>());}}
{fn f(){let _:bool=<protocol::compat::MachineState>::runs(v::<protocol::compat::MachineState>());}}
{fn f(){let _:protocol::compat::MachineState=<protocol::client::NodeStatus>::machine_state(v::<&protocol::client::NodeStatus>());}}
{fn f(){let _:protocol::compat::MachineState=<protocol::compat::MachineState>::of(v::<&str>());}}
{fn f(){let _:protocol::compat::Resignation=<protocol::compat::Resignation>::of(v::<&str>());}}
{fn f(){let _:protocol::compat::Role=<protocol::compat::Role>::of(v::<&str>());}}
{fn f(){let _:protocol::compat::Seat=<protocol::client::MemberStatus>::seat(v::<&protocol::client::MemberStatus>());}}
{fn f(){let _=protocol::compat::Fault::BadSnapshot;}}
{fn f(){let _=protocol::compat::Fault::CannotStart;}}
{fn f(){let _=protocol::compat::Fault::Exited;}}
{fn f(){let _=protocol::compat::Fault::NoCopy;}}
{fn f(){let _=protocol::compat::Fault::Stuck;}}
{fn f(){let _=protocol::compat::Fault::WrongMachine;}}
{fn f(){let _=protocol::compat::MachineState::Attached;}}
{fn f(){let _=protocol::compat::MachineState::Busy;}}
{fn f(){let _=protocol::compat::MachineState::CannotStart;}}
{fn f(){let _=protocol::compat::MachineState::Ended;}}
{fn f(){let _=protocol::compat::MachineState::Exited;}}
{fn f(){let _=protocol::compat::MachineState::Failed;}}
{fn f(){let _=protocol::compat::MachineState::Panicked;}}
{fn f(){let _=protocol::compat::MachineState::RestoringCluster;}}
{fn f(){let _=protocol::compat::MachineState::RestoringSnapshot;}}
{fn f(){let _=protocol::compat::MachineState::Starting;}}
{fn f(){let _=protocol::compat::MachineState::Switching;}}
{fn f(){let _=protocol::compat::MachineState::Waiting;}}
{fn f(){let _=protocol::compat::Resignation::Disk;}}
{fn f(){let _=protocol::compat::Resignation::NoQuorum;}}
{fn f(){let _=protocol::compat::Resignation::Other;}}
{fn f(){let _=protocol::compat::Resignation::Removed;}}
{fn f(){let _=protocol::compat::Role::Leader;}}
{fn f(){let _=protocol::compat::Role::Learner;}}
{fn f(){let _=protocol::compat::Role::Other;}}
{fn f(){let _=protocol::compat::Role::Refused;}}
{fn f(){let _=protocol::compat::Seat::Learner;}}
{fn f(){let _=protocol::compat::Seat::None;}}
{fn f(){let _=protocol::compat::Seat::Outgoing;}}
{fn f(){let _=protocol::compat::Seat::Voter;}}
use protocol::client::operator::Plea as _;
use protocol::client::operator::Timers as _;
use protocol::compat::Capabilities as _;
use protocol::compat::MEMBER_CONNECTED as _;
use protocol::compat::MachineRequest as _;
use protocol::compat::ProgramLine as _;
use protocol::compat::UnsupportedType as _;
use protocol::compat::VersionRefusal as _;
use protocol::compat::Worded as _;
use protocol::compat::advice_for_executable as _;
use protocol::compat::blamed_error as _;
use protocol::compat::finds_peers as _;
use protocol::compat::is_error_line as _;
use protocol::compat::is_place_of_panic as _;
use protocol::compat::is_sync as _;
use protocol::compat::log_message as _;
use protocol::machine::calls as _;
use protocol::machine::calls::ApplyAnswer as _;
use protocol::machine::calls::Call as _;
use protocol::machine::calls::Description as _;
use protocol::machine::failure::DIFFERS as _;
use protocol::machine::failure::REBUILDING as _;
use protocol::machine::surroundings as _;
use protocol::machine::surroundings::Surroundings as _;
use protocol::machine::timers as _;
use protocol::machine::timers::LEVEL as _;
use protocol::machine::timers::Listing as _;
use protocol::machine::timers::MAX_EVENTS as _;
use protocol::machine::timers::MAX_LISTED as _;
use protocol::machine::timers::Selection as _;
use protocol::machine::timers::Timer as _;
use protocol::machine::timers::Work as _;
use protocol::text_file::replace as _;
use raft::counters::ResultNews as _;
use raft::pipeline::digest_entries::ExtraEvent as _;
use raft::process::counters::ResultNews as _;
{async fn f<This:protocol::client::ClientService>(){let _:protocol::compat::Worded<()>=<This as protocol::client::ClientService>::set_keys(v::<This>(),v::<tarpc::context::Context>(),v::<String>()).await;}}
{async fn f<This:protocol::client::ClientService>(){let _:protocol::compat::Worded<protocol::client::LogFilter>=<This as protocol::client::ClientService>::log_filter(v::<This>(),v::<tarpc::context::Context>(),v::<Option<String>>()).await;}}
{async fn f<This:protocol::client::health::MonitorService>(){let _:protocol::compat::Worded<()>=<This as protocol::client::health::MonitorService>::note_backup(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::client::backups::BackupNote>()).await;}}
{async fn f<This:protocol::client::health::MonitorService>(){let _:protocol::compat::Worded<bytes::Bytes>=<This as protocol::client::health::MonitorService>::read_snapshot(v::<This>(),v::<tarpc::context::Context>(),v::<u64>(),v::<u64>()).await;}}
{async fn f<This:protocol::client::health::MonitorService>(){let _:protocol::compat::Worded<protocol::client::effects::EffectsAnswer>=<This as protocol::client::health::MonitorService>::effects(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::client::effects::EffectsRequest>()).await;}}
{async fn f<This:protocol::client::health::MonitorService>(){let _:protocol::compat::Worded<protocol::client::health::Comparison>=<This as protocol::client::health::MonitorService>::compare(v::<This>(),v::<tarpc::context::Context>()).await;}}
{async fn f<This:protocol::client::operator::OperatorService>(){let _:protocol::compat::Worded<String>=<This as protocol::client::operator::OperatorService>::call(v::<This>(),v::<tarpc::context::Context>(),v::<String>()).await;}}
{async fn f<This:protocol::machine::versions::VersionService>(){let _:protocol::compat::Worded<protocol::machine::versions::Offer>=<This as protocol::machine::versions::VersionService>::offer(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::machine::versions::Version>(),v::<bool>()).await;}}
{async fn f<This:protocol::machine::versions::VersionService>(){let _:protocol::compat::Worded<protocol::machine::versions::Version>=<This as protocol::machine::versions::VersionService>::keep(v::<This>(),v::<tarpc::context::Context>()).await;}}
{async fn f<This:protocol::machine::versions::VersionService>(){let _:protocol::compat::Worded<std::path::PathBuf>=<This as protocol::machine::versions::VersionService>::open_trial(v::<This>(),v::<tarpc::context::Context>(),v::<protocol::machine::versions::Version>()).await;}}
{fn f()where protocol::client::operator::Plea:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::operator::Timers:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::compat::Capabilities:Clone+Copy+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::compat::MachineRequest:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::compat::UnsupportedType:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::compat::VersionRefusal:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::machine::calls::ApplyAnswer:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::machine::calls::Call:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::machine::calls::Description:Clone+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::machine::surroundings::Surroundings:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::timers::Listing:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::timers::Selection:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::timers::Timer:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::timers::Work:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where raft::counters::ResultNews:Clone+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_entries::ExtraEvent:Send+Sync+std::fmt::Debug{}}
{fn f(){if let protocol::client::operator::Timers{keeps_failed_work:it,..}=v::<&protocol::client::operator::Timers>(){let _:&bool=it;}}}
{fn f(){if let protocol::client::operator::Timers{listing:it,..}=v::<&protocol::client::operator::Timers>(){let _:&protocol::machine::timers::Listing=it;}}}
{fn f(){if let protocol::compat::Capabilities{has_agenda:it,..}=v::<&protocol::compat::Capabilities>(){let _:&bool=it;}}}
{fn f(){if let protocol::compat::Capabilities{keeps_failed_work:it,..}=v::<&protocol::compat::Capabilities>(){let _:&bool=it;}}}
{fn f(){if let protocol::compat::Capabilities{level:it,..}=v::<&protocol::compat::Capabilities>(){let _:&Option<protocol::level::Level>=it;}}}
{fn f(){if let protocol::compat::Capabilities{program:it,..}=v::<&protocol::compat::Capabilities>(){let _:&Option<protocol::machine::versions::Version>=it;}}}
{fn f(){if let protocol::compat::Capabilities{takes_apply_call:it,..}=v::<&protocol::compat::Capabilities>(){let _:&bool=it;}}}
{fn f(){if let protocol::compat::Capabilities{takes_describe_call:it,..}=v::<&protocol::compat::Capabilities>(){let _:&bool=it;}}}
{fn f(){if let protocol::compat::Capabilities{takes_many_reads:it,..}=v::<&protocol::compat::Capabilities>(){let _:&bool=it;}}}
{fn f(){if let protocol::compat::Capabilities{takes_timers_call:it,..}=v::<&protocol::compat::Capabilities>(){let _:&bool=it;}}}
{fn f(){if let protocol::machine::agenda::Event{drop:it,..}=v::<&protocol::machine::agenda::Event>(){let _:&Option<String>=it;}}}
{fn f(){if let protocol::machine::agenda::Event{failed:it,..}=v::<&protocol::machine::agenda::Event>(){let _:&Option<String>=it;}}}
{fn f(){if let protocol::machine::agenda::Event{fire:it,..}=v::<&protocol::machine::agenda::Event>(){let _:&Option<String>=it;}}}
{fn f(){if let protocol::machine::agenda::Event{reason:it,..}=v::<&protocol::machine::agenda::Event>(){let _:&Option<String>=it;}}}
{fn f(){if let protocol::machine::agenda::Event{retry:it,..}=v::<&protocol::machine::agenda::Event>(){let _:&Option<String>=it;}}}
{fn f(){if let protocol::machine::calls::ApplyAnswer{agenda:it,..}=v::<&protocol::machine::calls::ApplyAnswer>(){let _:&Option<(u64,protocol::machine::agenda::Agenda,)>=it;}}}
{fn f(){if let protocol::machine::calls::ApplyAnswer{applied:it,..}=v::<&protocol::machine::calls::ApplyAnswer>(){let _:&protocol::machine::Applied=it;}}}
{fn f(){if let protocol::machine::calls::Description{is_durable:it,..}=v::<&protocol::machine::calls::Description>(){let _:&bool=it;}}}
{fn f(){if let protocol::machine::calls::Description{surroundings:it,..}=v::<&protocol::machine::calls::Description>(){let _:&protocol::machine::surroundings::Surroundings=it;}}}
{fn f(){if let protocol::machine::timers::Listing{applied_index:it,..}=v::<&protocol::machine::timers::Listing>(){let _:&u64=it;}}}
{fn f(){if let protocol::machine::timers::Listing{failed:it,..}=v::<&protocol::machine::timers::Listing>(){let _:&Vec<protocol::machine::timers::Work>=it;}}}
{fn f(){if let protocol::machine::timers::Listing{failed_count:it,..}=v::<&protocol::machine::timers::Listing>(){let _:&u64=it;}}}
{fn f(){if let protocol::machine::timers::Listing{refused:it,..}=v::<&protocol::machine::timers::Listing>(){let _:&Vec<protocol::machine::timers::Work>=it;}}}
{fn f(){if let protocol::machine::timers::Listing{unlogged:it,..}=v::<&protocol::machine::timers::Listing>(){let _:&Vec<protocol::machine::timers::Work>=it;}}}
{fn f(){if let protocol::machine::timers::Listing{waiting:it,..}=v::<&protocol::machine::timers::Listing>(){let _:&Vec<protocol::machine::timers::Timer>=it;}}}
{fn f(){if let protocol::machine::timers::Listing{waiting_count:it,..}=v::<&protocol::machine::timers::Listing>(){let _:&u64=it;}}}
{fn f(){if let protocol::machine::timers::Selection{failed:it,..}=v::<&protocol::machine::timers::Selection>(){let _:&u32=it;}}}
{fn f(){if let protocol::machine::timers::Selection{only:it,..}=v::<&protocol::machine::timers::Selection>(){let _:&Option<String>=it;}}}
{fn f(){if let protocol::machine::timers::Selection{skip:it,..}=v::<&protocol::machine::timers::Selection>(){let _:&u32=it;}}}
{fn f(){if let protocol::machine::timers::Selection{waiting:it,..}=v::<&protocol::machine::timers::Selection>(){let _:&u32=it;}}}
{fn f(){if let protocol::machine::timers::Timer{at_ms:it,..}=v::<&protocol::machine::timers::Timer>(){let _:&u64=it;}}}
{fn f(){if let protocol::machine::timers::Timer{command:it,..}=v::<&protocol::machine::timers::Timer>(){let _:&String=it;}}}
{fn f(){if let protocol::machine::timers::Timer{id:it,..}=v::<&protocol::machine::timers::Timer>(){let _:&String=it;}}}
{fn f(){if let protocol::machine::timers::Work{attempts:it,..}=v::<&protocol::machine::timers::Work>(){let _:&u64=it;}}}
{fn f(){if let protocol::machine::timers::Work{command:it,..}=v::<&protocol::machine::timers::Work>(){let _:&Option<String>=it;}}}
{fn f(){if let protocol::machine::timers::Work{effect:it,..}=v::<&protocol::machine::timers::Work>(){let _:&Option<String>=it;}}}
{fn f(){if let protocol::machine::timers::Work{error:it,..}=v::<&protocol::machine::timers::Work>(){let _:&Option<String>=it;}}}
{fn f(){if let protocol::machine::timers::Work{id:it,..}=v::<&protocol::machine::timers::Work>(){let _:&String=it;}}}
{fn f(){if let protocol::machine::timers::Work{index:it,..}=v::<&protocol::machine::timers::Work>(){let _:&u64=it;}}}
{fn f(){if let protocol::machine::timers::Work{time_ms:it,..}=v::<&protocol::machine::timers::Work>(){let _:&u64=it;}}}
{fn f(){if let raft::counters::ResultNews{all_void_at:it,..}=v::<&raft::counters::ResultNews>(){let _:&Option<raft::consensus::Index>=it;}}}
{fn f(){if let raft::counters::ResultNews{difference:it,..}=v::<&raft::counters::ResultNews>(){let _:&Option<std::sync::Arc<str>>=it;}}}
{fn f(){if let raft::counters::ResultNews{is_doubtful:it,..}=v::<&raft::counters::ResultNews>(){let _:&bool=it;}}}
{fn f(){if let raft::counters::ResultNews{warning:it,..}=v::<&raft::counters::ResultNews>(){let _:&Option<String>=it;}}}
{fn f(){if let raft::pipeline::digest_entries::ExtraEvent::Remove{is_forced:it,..}=v::<&raft::pipeline::digest_entries::ExtraEvent>(){let _:&bool=it;}}}
{fn f(){if let raft::pipeline::digest_entries::ExtraEvent::Remove{node:it,..}=v::<&raft::pipeline::digest_entries::ExtraEvent>(){let _:&raft::consensus::NodeId=it;}}}
{fn f(){if let raft::pipeline::digest_entries::ExtraEvent::Remove{reply:it,..}=v::<&raft::pipeline::digest_entries::ExtraEvent>(){let _:&raft::pipeline::Reply<Result<raft::membership::autopilot::LeaveAnswer,Option<raft::consensus::NodeId>>>=it;}}}
{fn f(){let _:&&str=&protocol::compat::MEMBER_CONNECTED;}}
{fn f(){let _:&&str=&protocol::machine::failure::DIFFERS;}}
{fn f(){let _:&&str=&protocol::machine::failure::REBUILDING;}}
{fn f(){let _:&protocol::level::Level=&protocol::machine::timers::LEVEL;}}
{fn f(){let _:&str=<protocol::machine::timers::Selection>::only(v::<&protocol::machine::timers::Selection>());}}
{fn f(){let _:&str=<protocol::machine::timers::Work>::command(v::<&protocol::machine::timers::Work>());}}
{fn f(){let _:&str=<protocol::machine::timers::Work>::effect(v::<&protocol::machine::timers::Work>());}}
{fn f(){let _:&str=<protocol::machine::timers::Work>::error(v::<&protocol::machine::timers::Work>());}}
{fn f(){let _:&str=<protocol::machine::timers::Work>::error_text(v::<&protocol::machine::timers::Work>());}}
{fn f(){let _:&u32=&protocol::machine::timers::MAX_EVENTS;}}
{fn f(){let _:&u32=&protocol::machine::timers::MAX_LISTED;}}
{fn f(){let _:()=<protocol::compat::Capabilities>::announce_calls(v::<&mut String>());}}
{fn f(){let _:()=<protocol::compat::Capabilities>::announce_timers(v::<&mut String>());}}
{fn f(){let _:()=<protocol::machine::entries::EntryBlobBuilder>::mark_keeping(v::<&mut protocol::machine::entries::EntryBlobBuilder>());}}
{fn f(){let _:()=<raft::pipeline::digest_entries::DigestEntries>::handle_extra(v::<&mut raft::pipeline::digest_entries::DigestEntries>(),v::<raft::pipeline::digest_entries::ExtraEvent>());}}
{fn f(){let _:Option<&str>=protocol::compat::advice_for_executable(v::<&str>());}}
{fn f(){let _:Option<&str>=protocol::compat::blamed_error(v::<&str>());}}
{fn f(){let _:Option<(raft::consensus::NodeId,protocol::client::operator::Plea,)>=<raft::pipeline::digest_entries::DigestEntries>::take_plea(v::<&mut raft::pipeline::digest_entries::DigestEntries>());}}
{fn f(){let _:Option<String>=<protocol::compat::Capabilities>::refusal(v::<protocol::compat::Capabilities>(),v::<&bytes::Bytes>(),v::<protocol::level::Level>());}}
{fn f(){let _:Option<String>=<protocol::machine::surroundings::Surroundings>::changes_since(v::<&protocol::machine::surroundings::Surroundings>(),v::<&protocol::machine::surroundings::Surroundings>());}}
{fn f(){let _:Option<protocol::machine::calls::ApplyAnswer>=<protocol::machine::calls::ApplyAnswer>::decode(v::<bytes::Bytes>());}}
{fn f(){let _:Option<protocol::machine::calls::Description>=<protocol::machine::calls::Description>::decode(v::<bytes::Bytes>());}}
{fn f(){let _:Option<protocol::machine::timers::Listing>=<protocol::machine::timers::Listing>::from_bytes(v::<bytes::Bytes>());}}
{fn f(){let _:String=<protocol::compat::Capabilities>::announce(v::<&str>(),v::<&str>(),v::<bool>(),v::<Option<protocol::machine::versions::Version>>());}}
{fn f(){let _:String=<protocol::compat::Capabilities>::describe(v::<&str>());}}
{fn f(){let _:String=<protocol::machine::timers::Work>::name(v::<&protocol::machine::timers::Work>());}}
{fn f(){let _:_=<protocol::machine::surroundings::Surroundings>::parts(v::<&protocol::machine::surroundings::Surroundings>());}}
{fn f(){let _:bool=<protocol::client::QueryError>::lacks_leader(v::<&protocol::client::QueryError>());}}
{fn f(){let _:bool=<protocol::client::overview::CommandRow>::is_applied(v::<&protocol::client::overview::CommandRow>());}}
{fn f(){let _:bool=<protocol::compat::Capabilities>::has_child_process(v::<protocol::compat::Capabilities>());}}
{fn f(){let _:bool=<protocol::compat::Capabilities>::has_keys(v::<protocol::compat::Capabilities>());}}
{fn f(){let _:bool=<protocol::compat::Capabilities>::has_user_code(v::<protocol::compat::Capabilities>());}}
{fn f(){let _:bool=<protocol::compat::Capabilities>::keeps_failed_work_at(v::<protocol::compat::Capabilities>(),v::<protocol::level::Level>());}}
{fn f(){let _:bool=<protocol::compat::Capabilities>::needs_room(v::<protocol::compat::Capabilities>(),v::<&bytes::Bytes>());}}
{fn f(){let _:bool=<protocol::compat::MachineState>::is_attached(v::<&str>());}}
{fn f(){let _:bool=<protocol::compat::UnsupportedType>::is_in(v::<protocol::compat::UnsupportedType>(),v::<&str>());}}
{fn f(){let _:bool=protocol::compat::finds_peers(v::<&str>());}}
{fn f(){let _:bool=protocol::compat::is_error_line(v::<&str>());}}
{fn f(){let _:bool=protocol::compat::is_place_of_panic(v::<&str>());}}
{fn f(){let _:bool=protocol::compat::is_sync(v::<&str>());}}
{fn f(){let _:bytes::Bytes=<protocol::machine::calls::ApplyAnswer>::encode(v::<protocol::machine::calls::ApplyAnswer>());}}
{fn f(){let _:bytes::Bytes=<protocol::machine::calls::Description>::encode(v::<&protocol::machine::calls::Description>());}}
{fn f(){let _:bytes::Bytes=<protocol::machine::timers::Listing>::to_bytes(v::<&protocol::machine::timers::Listing>());}}
{fn f(){let _:protocol::client::operator::Timers=<protocol::client::operator::Timers>::new(v::<protocol::machine::timers::Listing>(),v::<bool>());}}
{fn f(){let _:protocol::compat::Capabilities=<protocol::compat::Capabilities>::of(v::<&str>(),v::<&str>());}}
{fn f(){let _:protocol::compat::Capabilities=<protocol::compat::Capabilities>::of_type(v::<&str>());}}
{fn f(){let _:protocol::compat::MachineRequest=<protocol::compat::MachineRequest>::of(v::<protocol::machine::Query>());}}
{fn f(){let _:protocol::compat::VersionRefusal=<protocol::compat::VersionRefusal>::of(v::<&str>());}}
{fn f(){let _:protocol::compat::Worded<()>=<protocol::client::schedules::Schedules>::note(v::<&mut protocol::client::schedules::Schedules>(),v::<&str>(),v::<protocol::client::backups::BackupNote>(),v::<u64>());}}
{fn f(){let _:protocol::compat::Worded<()>=<raft::pipeline::machine_link::KnownMachine>::check_type(v::<&raft::pipeline::machine_link::KnownMachine>(),v::<bool>(),v::<&str>());}}
{fn f(){let _:protocol::compat::Worded<Option<bytes::Bytes>>=protocol::kv::json::take_bytes(v(),v::<&str>());}}
{fn f(){let _:protocol::compat::Worded<String>=protocol::settings::log::filter();}}
{fn f(){let _:protocol::compat::Worded<String>=protocol::settings::log::set_filter(v::<&str>());}}
{fn f(){let _:protocol::compat::Worded<protocol::kv::table::Command>=protocol::kv::json::operation(v::<serde_json::Value>());}}
{fn f(){let _:protocol::compat::Worded<u64>=<state_machine::machine::Comparable>::checksum(v::<state_machine::machine::Comparable>());}}
{fn f(){let _:protocol::machine::Query=<protocol::compat::MachineRequest>::into_query(v::<protocol::compat::MachineRequest>());}}
{fn f(){let _:protocol::machine::agenda::Event=<protocol::machine::agenda::Event>::drop(v::<&str>());}}
{fn f(){let _:protocol::machine::agenda::Event=<protocol::machine::agenda::Event>::error_of(v::<&str>(),v::<&str>());}}
{fn f(){let _:protocol::machine::agenda::Event=<protocol::machine::agenda::Event>::fire(v::<&str>());}}
{fn f(){let _:protocol::machine::agenda::Event=<protocol::machine::agenda::Event>::outcome(v::<&str>(),v::<protocol::compat::Worded<String>>());}}
{fn f(){let _:protocol::machine::agenda::Event=<protocol::machine::agenda::Event>::retry(v::<&str>());}}
{fn f(){let _:protocol::machine::calls::ApplyAnswer=<protocol::machine::calls::ApplyAnswer>::new(v::<protocol::machine::Applied>(),v::<Option<(u64,protocol::machine::agenda::Agenda,)>>());}}
{fn f(){let _:protocol::machine::calls::Description=<protocol::machine::calls::Description>::new(v::<protocol::machine::surroundings::Surroundings>(),v::<bool>());}}
{fn f(){let _:protocol::machine::timers::Selection=<protocol::machine::timers::Selection>::first(v::<u32>(),v::<u32>());}}
{fn f(){let _:raft::counters::ResultNews=<raft::pipeline::digest_entries::DigestEntries>::result_news(v::<&mut raft::pipeline::digest_entries::DigestEntries>());}}
{fn f(){let _:raft::pipeline::digest_commits::DigestCommits=<raft::pipeline::digest_commits::DigestCommits>::with_doubt(v::<raft::pipeline::digest_commits::DigestCommits>(),v::<bool>());}}
{fn f(){let _:std::io::Result<()>=protocol::text_file::replace(v::<&std::path::Path>(),v::<&str>());}}
{fn f(){let _:u32=<protocol::machine::surroundings::Surroundings>::checksum(v::<&protocol::machine::surroundings::Surroundings>());}}
{fn f(){let _:usize=<protocol::machine::entries::EntryBlob>::unmarked(v::<&protocol::machine::entries::EntryBlob>());}}
{fn f(){let _=protocol::client::ClientServiceResponse::LogFilter(v::<protocol::compat::Worded<protocol::client::LogFilter>>());}}
{fn f(){let _=protocol::client::ClientServiceResponse::SetKeys(v::<protocol::compat::Worded<()>>());}}
{fn f(){let _=protocol::client::backups::BackupNote{outcome:v::<protocol::compat::Worded<String>>(),every_s:v::<Option<u64>>()};}}
{fn f(){let _=protocol::client::health::MonitorServiceResponse::Compare(v::<protocol::compat::Worded<protocol::client::health::Comparison>>());}}
{fn f(){let _=protocol::client::health::MonitorServiceResponse::Effects(v::<protocol::compat::Worded<protocol::client::effects::EffectsAnswer>>());}}
{fn f(){let _=protocol::client::health::MonitorServiceResponse::NoteBackup(v::<protocol::compat::Worded<()>>());}}
{fn f(){let _=protocol::client::health::MonitorServiceResponse::ReadSnapshot(v::<protocol::compat::Worded<bytes::Bytes>>());}}
{fn f(){let _=protocol::client::operator::OperatorServiceResponse::Call(v::<protocol::compat::Worded<String>>());}}
{fn f(){let _=protocol::client::operator::Plea::Snapshot{from:v::<u64>()};}}
{fn f(){let _=protocol::client::operator::Plea::Unproven{entry:v::<u64>()};}}
{fn f(){let _=protocol::client::operator::Plea::Void{entry:v::<u64>()};}}
{fn f(){let _=protocol::client::operator::Request::DropWork{ids:v::<Vec<String>>()};}}
{fn f(){let _=protocol::client::operator::Request::Plea{node:v::<u64>(),plea:v::<protocol::client::operator::Plea>()};}}
{fn f(){let _=protocol::client::operator::Request::Recompute{unchecked:v::<bool>()};}}
{fn f(){let _=protocol::client::operator::Request::RetryWork{ids:v::<Vec<String>>()};}}
{fn f(){let _=protocol::client::operator::Request::Timers{selection:v::<protocol::machine::timers::Selection>(),after:v::<u64>()};}}
{fn f(){let _=protocol::compat::Fault::AtEntries;}}
{fn f(){let _=protocol::compat::MachineRequest::Call(v::<protocol::machine::calls::Call>());}}
{fn f(){let _=protocol::compat::MachineRequest::Checksum(v::<u64>());}}
{fn f(){let _=protocol::compat::MachineRequest::Ping;}}
{fn f(){let _=protocol::compat::MachineRequest::Read(v::<protocol::machine::Query>(),v::<Option<u64>>());}}
{fn f(){let _=protocol::compat::MachineRequest::ReadMany(v::<protocol::machine::queries::Queries>());}}
{fn f(){let _=protocol::compat::MachineRequest::Review(v::<u64>(),v::<protocol::machine::agenda::Review>());}}
{fn f(){let _=protocol::compat::MachineState::Differs;}}
{fn f(){let _=protocol::compat::UnsupportedType::InResult;}}
{fn f(){let _=protocol::compat::UnsupportedType::InState;}}
{fn f(){let _=protocol::compat::VersionRefusal::NeedsRecompute;}}
{fn f(){let _=protocol::compat::VersionRefusal::Other;}}
{fn f(){let _=protocol::compat::VersionRefusal::OtherProgram;}}
{fn f(){let _=protocol::machine::calls::Call::Apply(v::<protocol::machine::Apply>());}}
{fn f(){let _=protocol::machine::calls::Call::Describe(v::<u64>());}}
{fn f(){let _=protocol::machine::calls::Call::Timers(v::<u64>(),v::<protocol::machine::timers::Selection>());}}
{fn f(){let _=protocol::machine::versions::VersionServiceResponse::Keep(v::<protocol::compat::Worded<protocol::machine::versions::Version>>());}}
{fn f(){let _=protocol::machine::versions::VersionServiceResponse::Offer(v::<protocol::compat::Worded<protocol::machine::versions::Offer>>());}}
{fn f(){let _=protocol::machine::versions::VersionServiceResponse::OpenTrial(v::<protocol::compat::Worded<std::path::PathBuf>>());}}
{fn f(){let _=raft::pipeline::digest_commits::MachineEvent::Checksum{index:v::<raft::consensus::Index>(),checksum:v::<protocol::compat::Worded<u64>>()};}}
{fn f(){let _=raft::pipeline::digest_entries::EntriesEvent::Effects(v::<protocol::client::effects::EffectsRequest>(),v::<raft::pipeline::Reply<protocol::compat::Worded<protocol::client::effects::EffectsAnswer>>>());}}
{fn f(){let _=raft::pipeline::digest_entries::ExtraEvent::Agenda(v::<raft::consensus::Index>(),v::<protocol::machine::agenda::Agenda>());}}
{fn f(){let _=raft::pipeline::digest_entries::ExtraEvent::DoubtNoted;}}
{fn f(){let _=raft::pipeline::digest_entries::ExtraEvent::FailedWork(v::<Option<Box<protocol::compat::Worded<protocol::machine::timers::Listing>>>>());}}
{fn f(){let _=raft::pipeline::digest_entries::ExtraEvent::FinishEffects(v::<tokio::sync::watch::Sender<bool>>());}}
{fn f(){let _=raft::pipeline::digest_entries::ExtraEvent::Machine(v::<std::sync::Arc<protocol::machine::surroundings::Surroundings>>(),v::<bool>());}}
{fn f(){let _=raft::pipeline::digest_entries::ExtraEvent::Plea(v::<raft::consensus::NodeId>(),v::<protocol::client::operator::Plea>());}}
{fn f(){let _=raft::pipeline::digest_entries::ExtraEvent::Recompute(v::<raft::pipeline::Reply<bool>>());}}
{fn f(){let _=raft::pipeline::digest_entries::ExtraEvent::RecomputeUnchecked(v::<raft::pipeline::Reply<bool>>());}}
{fn f(){let _=raft::pipeline::machine_link::versions::Trial{offer:v::<protocol::machine::versions::Offer>(),replaces:v::<protocol::machine::versions::Version>(),outcome:v::<protocol::compat::Worded<()>>()};}}
{fn f(a0:(impl std::iter::IntoIterator<Item=(String,String,)>)){let _:protocol::machine::surroundings::Surroundings=<protocol::machine::surroundings::Surroundings>::new(a0);}}
{fn f<'a>(){let _:Option<&'a str>=protocol::compat::log_message(v::<&'a str>(),v::<&str>());}}
{fn f<'a>(){let _:Option<protocol::compat::ProgramLine<'a>>=<protocol::compat::ProgramLine<'a>>::of(v::<&'a str>());}}
{fn f<'a>(){let _:protocol::compat::ProgramLine<'a>=protocol::compat::ProgramLine::Failed;}}
{fn f<'a>(){let _:protocol::compat::ProgramLine<'a>=protocol::compat::ProgramLine::Output(v::<&'a str>());}}
{fn f<'a>(){let _:protocol::compat::ProgramLine<'a>=protocol::compat::ProgramLine::Poison(v::<&'a str>());}}
{fn f<'a>(){use protocol::compat::ProgramLine as It;match v::<protocol::compat::ProgramLine<'a>>(){It::Output{..}=>(),It::Failed{..}=>(),It::Poison{..}=>(),}}}
{fn f<M,T>()where M:state_machine::machine::Machine{let _:Result<protocol::compat::Worded<state_machine::machine::Comparable>,state_machine::machine::MachineError>=<state_machine::host::Host<M,T>>::comparable(v::<&state_machine::host::Host<M,T>>(),v::<u64>());}}
{fn f<This:protocol::etcd::Json>(){let _:protocol::compat::Worded<This>=<This as protocol::etcd::Json>::from_json(v::<serde_json::Value>(),v::<&[&str]>());}}
{fn f<This:state_machine::kv::Engine>(){let _:bool=<This as state_machine::kv::Engine>::is_durable(v::<&This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:()=<This as state_machine::machine::Machine>::keep_failed_work(v::<&mut This>(),v::<bool>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Result<protocol::compat::Worded<protocol::machine::timers::Listing>,state_machine::machine::MachineError>=<This as state_machine::machine::Machine>::timers(v::<&This>(),v::<&protocol::machine::timers::Selection>());}}
{fn f<This:state_machine::machine::Machine>(){let _:bool=<This as state_machine::machine::Machine>::has_timers(v::<&This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:bool=<This as state_machine::machine::Machine>::is_durable(v::<&This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:protocol::machine::surroundings::Surroundings=<This as state_machine::machine::Machine>::surroundings(v::<&This>());}}
use protocol::machine::calls::Trace as _;
use protocol::machine::tables as _;
use protocol::machine::tables::Invocation as _;
use protocol::machine::tables::MAX_KEY_BYTES as _;
use protocol::machine::tables::OPENAPI_QUERY as _;
use protocol::machine::tables::Refusal as _;
use protocol::machine::tables::SIZE_QUERY as _;
use protocol::machine::tables::SQL_QUERY as _;
use protocol::machine::tables::UNAVAILABLE as _;
use protocol::machine::tables::UNKNOWN_NAME as _;
use protocol::machine::tables::arguments as _;
use protocol::machine::tables::is_name as _;
use protocol::machine::timers::Plan as _;
use state_machine::simulate_tables as _;
{fn f()where protocol::machine::calls::Trace:Clone+Copy+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::machine::tables::Refusal:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::timers::Plan:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f(){if let protocol::compat::Capabilities{has_tables:it,..}=v::<&protocol::compat::Capabilities>(){let _:&bool=it;}}}
{fn f(){if let protocol::machine::agenda::Event{plan:it,..}=v::<&protocol::machine::agenda::Event>(){let _:&Option<protocol::machine::timers::Plan>=it;}}}
{fn f(){if let protocol::machine::agenda::Event{sql:it,..}=v::<&protocol::machine::agenda::Event>(){let _:&Option<String>=it;}}}
{fn f(){if let protocol::machine::calls::ApplyAnswer{traces:it,..}=v::<&protocol::machine::calls::ApplyAnswer>(){let _:&Vec<protocol::machine::calls::Trace>=it;}}}
{fn f(){if let protocol::machine::calls::Trace{index:it,..}=v::<&protocol::machine::calls::Trace>(){let _:&u64=it;}}}
{fn f(){if let protocol::machine::calls::Trace{writes:it,..}=v::<&protocol::machine::calls::Trace>(){let _:&Option<u32>=it;}}}
{fn f(){if let protocol::machine::tables::Refusal{detail:it,..}=v::<&protocol::machine::tables::Refusal>(){let _:&String=it;}}}
{fn f(){if let protocol::machine::tables::Refusal{error:it,..}=v::<&protocol::machine::tables::Refusal>(){let _:&String=it;}}}
{fn f(){if let protocol::machine::timers::Listing{plans:it,..}=v::<&protocol::machine::timers::Listing>(){let _:&Vec<protocol::machine::timers::Plan>=it;}}}
{fn f(){if let protocol::machine::timers::Plan{at_ms:it,..}=v::<&protocol::machine::timers::Plan>(){let _:&Option<u64>=it;}}}
{fn f(){if let protocol::machine::timers::Plan{name:it,..}=v::<&protocol::machine::timers::Plan>(){let _:&String=it;}}}
{fn f(){if let protocol::machine::timers::Plan{rule:it,..}=v::<&protocol::machine::timers::Plan>(){let _:&String=it;}}}
{fn f(){if let raft::counters::ResultNews{moved_at:it,..}=v::<&raft::counters::ResultNews>(){let _:&Option<raft::consensus::Index>=it;}}}
{fn f(){let _:&&str=&protocol::machine::tables::OPENAPI_QUERY;}}
{fn f(){let _:&&str=&protocol::machine::tables::SIZE_QUERY;}}
{fn f(){let _:&&str=&protocol::machine::tables::SQL_QUERY;}}
{fn f(){let _:&&str=&protocol::machine::tables::UNAVAILABLE;}}
{fn f(){let _:&&str=&protocol::machine::tables::UNKNOWN_NAME;}}
{fn f(){let _:&usize=&protocol::machine::tables::MAX_KEY_BYTES;}}
{fn f(){let _:()=<protocol::compat::Capabilities>::announce_tables(v::<&mut String>());}}
{fn f(){let _:Option<protocol::machine::tables::Refusal>=<protocol::machine::tables::Refusal>::parse(v::<&[u8]>());}}
{fn f(){let _:_=protocol::machine::tables::arguments(v::<&str>());}}
{fn f(){let _:bool=<raft::counters::ResultNews>::wants_snapshot(v::<&raft::counters::ResultNews>());}}
{fn f(){let _:bool=protocol::machine::tables::is_name(v::<&str>());}}
{fn f(){let _:protocol::machine::CommandResult=<protocol::machine::tables::Refusal>::into_result(v::<protocol::machine::tables::Refusal>());}}
{fn f(){let _:protocol::machine::calls::Trace=<protocol::machine::calls::Trace>::new(v::<u64>(),v::<Option<u32>>());}}
{fn f(){let _:u32=<protocol::machine::calls::Trace>::writes(v::<&protocol::machine::calls::Trace>());}}
{fn f(){let _:u64=<protocol::machine::timers::Plan>::at_ms(v::<&protocol::machine::timers::Plan>());}}
{fn f(){let _=protocol::client::operator::Plea::Foreign;}}
{fn f(){let _=protocol::client::operator::Request::WriteSql{statement:v::<String>()};}}
{fn f(){let _=raft::pipeline::digest_entries::ExtraEvent::Traces(v::<Vec<protocol::machine::calls::Trace>>());}}
{fn f(a0:(impl Into<String>),a1:(impl Into<String>)){let _:protocol::machine::tables::Refusal=<protocol::machine::tables::Refusal>::new(a0,a1);}}
{fn f(a1:(impl std::io::BufRead),a2:(impl std::io::Write)){let _:Result<(),state_machine::machine::MachineError>=state_machine::simulate_tables(v::<&std::path::Path>(),a1,a2);}}
{fn f<'a>(){if let protocol::machine::tables::Invocation{args:it,..}=v::<&protocol::machine::tables::Invocation<'a>>(){let _:&_=it;}}}
{fn f<'a>(){if let protocol::machine::tables::Invocation{key:it,..}=v::<&protocol::machine::tables::Invocation<'a>>(){let _:&Option<String>=it;}}}
{fn f<'a>(){if let protocol::machine::tables::Invocation{name:it,..}=v::<&protocol::machine::tables::Invocation<'a>>(){let _:&&'a str=it;}}}
{fn f<'a>(){let _:Result<protocol::machine::tables::Invocation<'a>,protocol::machine::tables::Refusal>=<protocol::machine::tables::Invocation<'a>>::parse(v::<&'a [u8]>());}}
{fn f<'a>(){let _:bytes::Bytes=<protocol::machine::tables::Invocation<'a>>::encode(v::<&str>(),v(),v::<Option<&str>>());}}
{fn f<L>()where L:state_machine::bindings::program::Launcher{let _:_=<state_machine::bindings::program::Program<L>>::with_tables(v::<state_machine::bindings::program::Program<L>>(),v::<bool>());}}
{fn f<This:state_machine::machine::Machine>(){let _:Vec<protocol::machine::calls::Trace>=<This as state_machine::machine::Machine>::take_traces(v::<&This>());}}
{fn f<This:state_machine::machine::Machine>(){let _:_=<This as state_machine::machine::Machine>::query_beside(v::<&This>(),v::<&bytes::Bytes>(),v::<u64>());}}
{fn f<This:state_machine::machine::Machine>(){let _:bool=<This as state_machine::machine::Machine>::has_tables(v::<&This>());}}
use protocol::large_file as _;
use protocol::large_file::kept as _;
use protocol::large_file::remove as _;
use protocol::large_file::remove_all as _;
use raft::pipeline::digest_commits::Passed as _;
use raft_client::bench::run_at as _;
use state_machine::bytes_of_tables as _;
use state_machine::check_room as _;
{async fn f<T>()where T:raft_client::bench::Target{let _:Result<raft_client::bench::Report,raft_client::bench::BenchError>=raft_client::bench::run_at::<T>(v::<Option<std::num::NonZeroU32>>(),v::<&raft_client::bench::Workload>(),v::<Vec<T>>()).await;}}
{fn f()where raft::pipeline::digest_commits::Passed:Clone+Copy+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f(){if let raft::pipeline::digest_commits::Passed{entry:it,..}=v::<&raft::pipeline::digest_commits::Passed>(){let _:&raft::consensus::Index=it;}}}
{fn f(){if let raft::pipeline::digest_commits::Passed{version:it,..}=v::<&raft::pipeline::digest_commits::Passed>(){let _:&protocol::machine::versions::Version=it;}}}
{fn f(){let _:Option<u64>=state_machine::bytes_of_tables(v::<&std::path::Path>());}}
{fn f(){let _:protocol::compat::Worded<()>=state_machine::check_room(v::<&std::path::Path>(),v::<u64>());}}
{fn f(){let _:raft::pipeline::digest_commits::DigestCommits=<raft::pipeline::digest_commits::DigestCommits>::with_passed(v::<raft::pipeline::digest_commits::DigestCommits>(),v::<Option<raft::pipeline::digest_commits::Passed>>());}}
{fn f(){let _:raft::pipeline::digest_entries::DigestEntries=<raft::pipeline::digest_entries::DigestEntries>::with_first_command_delayed(v::<raft::pipeline::digest_entries::DigestEntries>(),v::<bool>());}}
{fn f(){let _:std::io::Result<()>=protocol::large_file::remove(v::<&std::path::Path>());}}
{fn f(){let _:std::io::Result<()>=protocol::large_file::remove_all(v::<&std::path::Path>());}}
{fn f(){let _:std::io::Result<std::fs::File>=protocol::large_file::kept(v::<std::fs::File>());}}
{fn f(){let _=raft::pipeline::digest_entries::ExtraEvent::AskSwitch(v::<raft::pipeline::Reply<Option<raft::pipeline::digest_commits::Passed>>>());}}
{fn f(){let _=raft::pipeline::digest_entries::ExtraEvent::SwitchNoted(v::<raft::pipeline::digest_commits::Passed>());}}
use protocol::kv::command::LARGE_LEVEL as _;
use protocol::kv::command::MAX_ANSWER_BYTES as _;
use protocol::kv::command::MAX_REQUEST_BYTES as _;
use protocol::kv::command::max_value_bytes as _;
use protocol::level::lacking as _;
use protocol::wire::connect_sharing as _;
use protocol::wire::shared as _;
{fn f(){let _:&protocol::level::Level=&protocol::kv::command::LARGE_LEVEL;}}
{fn f(){let _:&usize=&protocol::kv::command::MAX_ANSWER_BYTES;}}
{fn f(){let _:&usize=&protocol::kv::command::MAX_REQUEST_BYTES;}}
{fn f(){let _:()=<protocol::machine::entries::EntryBlobBuilder>::name_level(v::<&mut protocol::machine::entries::EntryBlobBuilder>(),v::<protocol::level::Level>());}}
{fn f(){let _:String=protocol::level::lacking(v::<protocol::level::Level>(),v::<protocol::level::Level>());}}
{fn f(){let _:protocol::level::Level=<protocol::machine::entries::EntryBlob>::level(v::<&protocol::machine::entries::EntryBlob>());}}
{fn f(){let _:u16=<protocol::kv::table::Command>::level_of_verbs(v::<&protocol::kv::table::Command>());}}
{fn f(){let _:usize=<protocol::kv::table::Command>::most_value_bytes(v::<&protocol::kv::table::Command>());}}
{fn f(){let _:usize=protocol::kv::command::max_value_bytes(v::<protocol::level::Level>());}}
{fn f<'de,D>()where D:serde::Deserializer<'de>{let _:Result<bytes::Bytes,D::Error>=protocol::wire::shared::<D>(v::<D>());}}
{fn f<This:state_machine::machine::Machine>(){let _:()=<This as state_machine::machine::Machine>::follow_level(v::<&mut This>(),v::<u16>());}}
use protocol::client::access as _;
use protocol::client::access::Access as _;
use protocol::client::access::Change as _;
use protocol::client::access::MAX_AUTHORITIES as _;
use protocol::client::access::MAX_AUTHORITY_BYTES as _;
use protocol::client::access::MAX_GRANTS as _;
use protocol::client::access::MAX_REVOKED as _;
use protocol::client::access::Rights as _;
use protocol::client::archive as _;
use protocol::client::archive::ArchiveNote as _;
use protocol::client::archive::BEHIND_MS as _;
use protocol::client::archive::Base64 as _;
use protocol::client::archive::Point as _;
use protocol::client::archive::Stretch as _;
use protocol::client::archive::VersionFile as _;
use protocol::client::archive::stays_below as _;
use protocol::client::log as _;
use protocol::client::log::Filter as _;
use protocol::client::log::Line as _;
use protocol::client::log::Moment as _;
use protocol::client::log::NoMoment as _;
use protocol::client::log::name_of as _;
use protocol::client::log::utc as _;
use protocol::compat::NOT_ALLOWED as _;
use protocol::level::CALLERS as _;
use protocol::machine::tables::split_name as _;
use protocol::token::InvalidClaim as _;
use protocol::token::Limits as _;
use protocol::token::TokenId as _;
use protocol::token::check_name as _;
use protocol::wire::pem as _;
use protocol::wire::pem::certificates as _;
use protocol::wire::pem::sections as _;
use raft::archive as _;
use raft::archive::Archive as _;
use raft::archive::ArchiveError as _;
use raft::archive::Catalogue as _;
use raft::archive::Collected as _;
use raft::archive::Link as _;
use raft::archive::Name as _;
use raft::archive::NewFile as _;
use raft::archive::Origin as _;
use raft::archive::Restored as _;
use raft::membership::identity::has_started as _;
use raft::pipeline::digest_entries::Signed as _;
use raft::process::SCRATCH_VARIABLE as _;
use raft_client::command::ReadArchive as _;
use raft_client::command::main_with as _;
use state_machine::machine::Callers as _;
use state_machine::needed_command as _;
{async fn f(){let _:std::io::Result<(protocol::wire::Io,Option<protocol::wire::Grant>,Option<protocol::token::Token>,)>=<protocol::wire::Authenticator>::accept_with_token(v::<&protocol::wire::Authenticator>(),v::<protocol::wire::Io>()).await;}}
{async fn f<C>()where C:protocol::etcd::Call{let _:Result<(u64,C::Answer,),raft_client::Error>=<raft_client::Client>::read_store::<C>(v::<&raft_client::Client>(),v::<C>(),v::<u64>()).await;}}
{fn f()where protocol::client::access::Access:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::access::Change:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::client::access::Rights:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::archive::ArchiveNote:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::archive::Base64:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::archive::Point:Clone+Copy+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::client::archive::Stretch:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::archive::VersionFile:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::client::log::Filter:Clone+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::client::log::Line:Clone+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::client::log::Moment:Clone+Copy+Eq+PartialEq+Send+Sync+std::fmt::Debug+std::str::FromStr{}}
{fn f()where protocol::client::log::NoMoment:Clone+Copy+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::token::InvalidClaim:Clone+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::token::Limits:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::token::TokenId:Clone+Copy+Eq+Ord+PartialEq+PartialOrd+Send+Sync+serde::Serialize+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::archive::Archive:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::archive::ArchiveError:From<protocol::client::operator::CallError>+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::archive::Catalogue:Clone+Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::archive::Collected:Default+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::archive::Link:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::archive::Name:Clone+Copy+Eq+Ord+PartialEq+PartialOrd+Send+Sync+std::fmt::Debug+std::fmt::Display{}}
{fn f()where raft::archive::Origin:Clone+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where raft::archive::Restored:Send+Sync+std::fmt::Debug{}}
{fn f()where raft::pipeline::digest_entries::Signed:Send+Sync+std::fmt::Debug{}}
{fn f()where state_machine::machine::Callers:Clone+Default+Eq+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f(){if let protocol::client::access::Access{authorities:it,..}=v::<&protocol::client::access::Access>(){let _:&Vec<String>=it;}}}
{fn f(){if let protocol::client::access::Access{changed_at:it,..}=v::<&protocol::client::access::Access>(){let _:&u64=it;}}}
{fn f(){if let protocol::client::access::Access{grants:it,..}=v::<&protocol::client::access::Access>(){let _:&std::collections::BTreeMap<String,protocol::client::access::Rights>=it;}}}
{fn f(){if let protocol::client::access::Access{names:it,..}=v::<&protocol::client::access::Access>(){let _:&std::collections::BTreeMap<String,u64>=it;}}}
{fn f(){if let protocol::client::access::Access{tokens:it,..}=v::<&protocol::client::access::Access>(){let _:&std::collections::BTreeMap<protocol::token::TokenId,u64>=it;}}}
{fn f(){if let protocol::client::access::Rights{limits:it,..}=v::<&protocol::client::access::Rights>(){let _:&protocol::token::Limits=it;}}}
{fn f(){if let protocol::client::access::Rights{role:it,..}=v::<&protocol::client::access::Rights>(){let _:&protocol::token::Role=it;}}}
{fn f(){if let protocol::client::archive::ArchiveNote{gaps:it,..}=v::<&protocol::client::archive::ArchiveNote>(){let _:&u64=it;}}}
{fn f(){if let protocol::client::archive::ArchiveNote{noted_ms:it,..}=v::<&protocol::client::archive::ArchiveNote>(){let _:&u64=it;}}}
{fn f(){if let protocol::client::archive::ArchiveNote{problem:it,..}=v::<&protocol::client::archive::ArchiveNote>(){let _:&Option<String>=it;}}}
{fn f(){if let protocol::client::archive::ArchiveNote{span:it,..}=v::<&protocol::client::archive::ArchiveNote>(){let _:&Option<(protocol::client::archive::Point,protocol::client::archive::Point,)>=it;}}}
{fn f(){if let protocol::client::archive::Point{index:it,..}=v::<&protocol::client::archive::Point>(){let _:&u64=it;}}}
{fn f(){if let protocol::client::archive::Point{time_ms:it,..}=v::<&protocol::client::archive::Point>(){let _:&u64=it;}}}
{fn f(){if let protocol::client::archive::Stretch{cluster:it,..}=v::<&protocol::client::archive::Stretch>(){let _:&String=it;}}}
{fn f(){if let protocol::client::archive::Stretch{committed:it,..}=v::<&protocol::client::archive::Stretch>(){let _:&protocol::client::archive::Point=it;}}}
{fn f(){if let protocol::client::archive::Stretch{entries:it,..}=v::<&protocol::client::archive::Stretch>(){let _:&protocol::client::archive::Base64=it;}}}
{fn f(){if let protocol::client::archive::Stretch{first:it,..}=v::<&protocol::client::archive::Stretch>(){let _:&u64=it;}}}
{fn f(){if let protocol::client::archive::Stretch{leads:it,..}=v::<&protocol::client::archive::Stretch>(){let _:&bool=it;}}}
{fn f(){if let protocol::client::archive::Stretch{machine:it,..}=v::<&protocol::client::archive::Stretch>(){let _:&String=it;}}}
{fn f(){if let protocol::client::archive::VersionFile{bytes:it,..}=v::<&protocol::client::archive::VersionFile>(){let _:&u64=it;}}}
{fn f(){if let protocol::client::archive::VersionFile{is_executable:it,..}=v::<&protocol::client::archive::VersionFile>(){let _:&bool=it;}}}
{fn f(){if let protocol::client::archive::VersionFile{path:it,..}=v::<&protocol::client::archive::VersionFile>(){let _:&std::path::PathBuf=it;}}}
{fn f(){if let protocol::client::log::Filter{caller:it,..}=v::<&protocol::client::log::Filter>(){let _:&Option<String>=it;}}}
{fn f(){if let protocol::client::log::Filter{key:it,..}=v::<&protocol::client::log::Filter>(){let _:&Option<String>=it;}}}
{fn f(){if let protocol::client::log::Filter{since:it,..}=v::<&protocol::client::log::Filter>(){let _:&Option<protocol::client::log::Moment>=it;}}}
{fn f(){if let protocol::client::log::Filter{until:it,..}=v::<&protocol::client::log::Filter>(){let _:&Option<protocol::client::log::Moment>=it;}}}
{fn f(){if let protocol::client::log::Line{caller:it,..}=v::<&protocol::client::log::Line>(){let _:&Option<String>=it;}}}
{fn f(){if let protocol::client::log::Line{entry:it,..}=v::<&protocol::client::log::Line>(){let _:&protocol::client::CommittedEntry=it;}}}
{fn f(){if let protocol::client::log::Line{text:it,..}=v::<&protocol::client::log::Line>(){let _:&Option<String>=it;}}}
{fn f(){if let protocol::client::operator::Described{callers:it,..}=v::<&protocol::client::operator::Described>(){let _:&Vec<(u64,String,)>=it;}}}
{fn f(){if let protocol::compat::Capabilities{takes_callers:it,..}=v::<&protocol::compat::Capabilities>(){let _:&bool=it;}}}
{fn f(){if let protocol::token::Limits{calls:it,..}=v::<&protocol::token::Limits>(){let _:&Vec<String>=it;}}}
{fn f(){if let protocol::token::Limits{prefixes:it,..}=v::<&protocol::token::Limits>(){let _:&Vec<String>=it;}}}
{fn f(){if let raft::archive::Collected{complete:it,..}=v::<&raft::archive::Collected>(){let _:&Option<protocol::client::archive::Point>=it;}}}
{fn f(){if let raft::archive::Collected{first:it,..}=v::<&raft::archive::Collected>(){let _:&u64=it;}}}
{fn f(){if let raft::archive::Collected{leads:it,..}=v::<&raft::archive::Collected>(){let _:&bool=it;}}}
{fn f(){if let raft::archive::Collected{next:it,..}=v::<&raft::archive::Collected>(){let _:&u64=it;}}}
{fn f(){if let raft::archive::Collected{origin:it,..}=v::<&raft::archive::Collected>(){let _:&raft::archive::Origin=it;}}}
{fn f(){if let raft::archive::Collected{versions:it,..}=v::<&raft::archive::Collected>(){let _:&Vec<(protocol::machine::versions::Version,u64,)>=it;}}}
{fn f(){if let raft::archive::Origin{cluster:it,..}=v::<&raft::archive::Origin>(){let _:&u128=it;}}}
{fn f(){if let raft::archive::Origin{machine:it,..}=v::<&raft::archive::Origin>(){let _:&String=it;}}}
{fn f(){if let raft::archive::Restored{end:it,..}=v::<&raft::archive::Restored>(){let _:&u64=it;}}}
{fn f(){if let raft::archive::Restored{is_end:it,..}=v::<&raft::archive::Restored>(){let _:&bool=it;}}}
{fn f(){if let raft::archive::Restored{machine:it,..}=v::<&raft::archive::Restored>(){let _:&String=it;}}}
{fn f(){if let raft::archive::Restored{may_lack_revocations:it,..}=v::<&raft::archive::Restored>(){let _:&bool=it;}}}
{fn f(){if let raft::archive::Restored{point:it,..}=v::<&raft::archive::Restored>(){let _:&protocol::client::archive::Point=it;}}}
{fn f(){if let state_machine::state::Context{caller:it,..}=v::<&state_machine::state::Context>(){let _:&Option<String>=it;}}}
{fn f(){let _:&&str=&protocol::compat::NOT_ALLOWED;}}
{fn f(){let _:&&str=&raft::process::SCRATCH_VARIABLE;}}
{fn f(){let _:&protocol::level::Level=&protocol::level::CALLERS;}}
{fn f(){let _:&u64=&protocol::client::archive::BEHIND_MS;}}
{fn f(){let _:&usize=&protocol::client::access::MAX_AUTHORITIES;}}
{fn f(){let _:&usize=&protocol::client::access::MAX_AUTHORITY_BYTES;}}
{fn f(){let _:&usize=&protocol::client::access::MAX_GRANTS;}}
{fn f(){let _:&usize=&protocol::client::access::MAX_REVOKED;}}
{fn f(){let _:(&str,&str,)=protocol::machine::tables::split_name(v::<&str>());}}
{fn f(){let _:()=<protocol::client::access::Access>::fold(v::<&mut protocol::client::access::Access>(),v::<u64>(),v::<&protocol::client::access::Change>());}}
{fn f(){let _:()=<protocol::compat::Capabilities>::announce_callers(v::<&mut String>());}}
{fn f(){let _:()=<protocol::machine::entries::EntryBlobBuilder>::name_caller(v::<&mut protocol::machine::entries::EntryBlobBuilder>(),v::<&str>());}}
{fn f(){let _:()=<raft::archive::Catalogue>::add(v::<&mut raft::archive::Catalogue>(),v::<raft::archive::Name>());}}
{fn f(){let _:()=<raft::archive::Catalogue>::forget_before(v::<&mut raft::archive::Catalogue>(),v::<u64>());}}
{fn f(){let _:()=<raft::archive::Collected>::begin_at(v::<&mut raft::archive::Collected>(),v::<u64>());}}
{fn f(){let _:()=<raft::archive::Collected>::extend(v::<&mut raft::archive::Collected>(),v::<raft::archive::Collected>());}}
{fn f(){let _:Option<&protocol::token::Limits>=<protocol::token::Token>::limits(v::<&protocol::token::Token>());}}
{fn f(){let _:Option<&str>=<protocol::token::Token>::name(v::<&protocol::token::Token>());}}
{fn f(){let _:Option<&str>=<raft::command::Command>::caller_of(v::<&[u8]>());}}
{fn f(){let _:Option<&str>=<state_machine::machine::Callers>::of(v::<&state_machine::machine::Callers>(),v::<u64>());}}
{fn f(){let _:Option<&str>=protocol::client::log::name_of(v::<&str>());}}
{fn f(){let _:Option<String>=<protocol::client::archive::ArchiveNote>::warning(v::<&protocol::client::archive::ArchiveNote>(),v::<u64>());}}
{fn f(){let _:Option<Vec<std::ffi::OsString>>=state_machine::needed_command(v::<&std::path::Path>());}}
{fn f(){let _:Option<Vec<u8>>=<protocol::client::archive::Base64>::bytes(v::<&protocol::client::archive::Base64>());}}
{fn f(){let _:Option<protocol::client::archive::Point>=<raft::archive::Catalogue>::newest_backup(v::<&raft::archive::Catalogue>());}}
{fn f(){let _:Option<protocol::token::TokenId>=<protocol::token::TokenId>::parse(v::<&str>());}}
{fn f(){let _:Option<protocol::wire::Grant>=<protocol::token::Token>::grant(v::<&protocol::token::Token>(),v::<&protocol::keys::ClusterKeys>());}}
{fn f(){let _:Option<raft::archive::NewFile<'_>>=<raft::archive::Collected>::file(v::<&raft::archive::Collected>());}}
{fn f(){let _:Option<u64>=<raft::archive::Catalogue>::end(v::<&raft::archive::Catalogue>());}}
{fn f(){let _:Result<(),protocol::token::InvalidClaim>=<protocol::token::Limits>::check(v::<&protocol::token::Limits>(),v::<protocol::token::Role>());}}
{fn f(){let _:Result<(),protocol::token::InvalidClaim>=protocol::token::check_name(v::<&str>());}}
{fn f(){let _:Result<(),raft::archive::ArchiveError>=<raft::archive::Archive>::check_entries(v::<&raft::archive::Archive>(),v::<u64>());}}
{fn f(){let _:Result<(),raft::archive::ArchiveError>=<raft::archive::Archive>::lines(v::<&raft::archive::Archive>(),v::<Option<protocol::client::log::Moment>>(),v::<&mut (dyn std::ops::FnMut(protocol::client::log::Line)->bool)>(),v::<&mut (dyn std::ops::FnMut(String))>());}}
{fn f(){let _:Result<protocol::token::Token,protocol::token::InvalidClaim>=<protocol::token::Token>::named(v::<protocol::token::Token>(),v::<&protocol::keys::ClusterKeys>(),v::<&str>(),v::<protocol::token::Limits>());}}
{fn f(){let _:Result<raft::archive::Archive,raft::archive::ArchiveError>=<raft::archive::Archive>::open(v::<&std::path::Path>());}}
{fn f(){let _:Result<raft::archive::Catalogue,raft::archive::ArchiveError>=<raft::archive::Catalogue>::of(v::<&std::path::Path>());}}
{fn f(){let _:Result<raft::archive::Collected,raft::archive::ArchiveError>=<raft::archive::Link>::entries(v::<&raft::archive::Link>(),v::<u64>());}}
{fn f(){let _:Result<raft::archive::Link,raft::archive::ArchiveError>=<raft::archive::Link>::connect(v::<&protocol::wire::Endpoint>(),v::<Option<&protocol::wire::Credentials>>());}}
{fn f(){let _:Result<raft::archive::NewFile<'static>,raft::archive::ArchiveError>=<raft::archive::Link>::version(v::<&raft::archive::Link>(),v::<&raft::archive::Origin>(),v::<protocol::machine::versions::Version>(),v::<u64>());}}
{fn f(){let _:Result<raft::archive::Restored,raft::archive::ArchiveError>=<raft::archive::Archive>::restore(v::<&raft::archive::Archive>(),v::<Option<protocol::client::log::Moment>>(),v::<&std::path::Path>());}}
{fn f(){let _:String=<protocol::client::archive::ArchiveNote>::line(v::<&protocol::client::archive::ArchiveNote>(),v::<u64>());}}
{fn f(){let _:String=<protocol::token::Token>::caller(v::<&protocol::token::Token>());}}
{fn f(){let _:String=protocol::client::log::utc(v::<u64>());}}
{fn f(){let _:Vec<(protocol::client::archive::Point,protocol::client::archive::Point,)>=<raft::archive::Catalogue>::spans(v::<&raft::archive::Catalogue>());}}
{fn f(){let _:Vec<String>=<protocol::client::schedules::Schedules>::archive_lines(v::<&protocol::client::schedules::Schedules>(),v::<u64>());}}
{fn f(){let _:Vec<raft::archive::Name>=<raft::archive::Catalogue>::take_unneeded(v::<&mut raft::archive::Catalogue>(),v::<u64>());}}
{fn f(){let _:_=<protocol::client::schedules::Schedules>::archives(v::<&protocol::client::schedules::Schedules>());}}
{fn f(){let _:_=<protocol::keys::ClusterKeys>::retired(v::<&protocol::keys::ClusterKeys>());}}
{fn f(){let _:_=<protocol::machine::entries::EntryBlob>::callers(v::<&protocol::machine::entries::EntryBlob>());}}
{fn f(){let _:_=<raft::archive::Catalogue>::entries(v::<&raft::archive::Catalogue>());}}
{fn f(){let _:bool=<protocol::client::QueryError>::is_not_allowed(v::<&protocol::client::QueryError>());}}
{fn f(){let _:bool=<protocol::client::SubmitError>::is_not_allowed(v::<&protocol::client::SubmitError>());}}
{fn f(){let _:bool=<protocol::client::WatchError>::is_not_allowed(v::<&protocol::client::WatchError>());}}
{fn f(){let _:bool=<protocol::client::access::Access>::has_revoked(v::<&protocol::client::access::Access>(),v::<&protocol::token::Token>());}}
{fn f(){let _:bool=<protocol::client::log::Filter>::is_empty(v::<&protocol::client::log::Filter>());}}
{fn f(){let _:bool=<protocol::client::log::Filter>::selects(v::<&protocol::client::log::Filter>(),v::<&protocol::client::log::Line>());}}
{fn f(){let _:bool=<protocol::kv::table::Command>::all_ranges(v::<&protocol::kv::table::Command>(),v::<&mut (dyn std::ops::FnMut(protocol::etcd::KeyRange)->bool)>());}}
{fn f(){let _:bool=<protocol::token::Limits>::is_empty(v::<&protocol::token::Limits>());}}
{fn f(){let _:bool=<protocol::token::TokenId>::has_expired_at(v::<protocol::token::TokenId>(),v::<u64>());}}
{fn f(){let _:bool=<raft::archive::Archive>::is_at(v::<&std::path::Path>());}}
{fn f(){let _:bool=<raft::archive::Archive>::is_of(v::<&raft::archive::Archive>(),v::<u128>());}}
{fn f(){let _:bool=<raft::archive::Catalogue>::belongs_to(v::<&raft::archive::Catalogue>(),v::<&raft::archive::Origin>());}}
{fn f(){let _:bool=<raft::archive::Catalogue>::has_recent_decisions(v::<&raft::archive::Catalogue>());}}
{fn f(){let _:bool=<raft::archive::Catalogue>::is_empty(v::<&raft::archive::Catalogue>());}}
{fn f(){let _:bool=<raft::archive::Collected>::outdate(v::<&raft::archive::Collected>(),v::<u64>());}}
{fn f(){let _:bool=protocol::client::archive::stays_below(v::<&std::path::Path>());}}
{fn f(){let _:bool=raft::membership::identity::has_started(v::<&std::path::Path>());}}
{fn f(){let _:protocol::client::access::Rights=<protocol::client::access::Rights>::new(v::<protocol::token::Role>(),v::<protocol::token::Limits>());}}
{fn f(){let _:protocol::client::archive::ArchiveNote=<raft::archive::Catalogue>::note(v::<&raft::archive::Catalogue>(),v::<protocol::client::archive::Point>());}}
{fn f(){let _:protocol::client::archive::Base64=<protocol::client::archive::Base64>::of(v::<&[u8]>());}}
{fn f(){let _:protocol::client::archive::Point=<protocol::client::archive::Point>::new(v::<u64>(),v::<u64>());}}
{fn f(){let _:protocol::client::archive::Point=<raft::archive::Name>::point(v::<&raft::archive::Name>());}}
{fn f(){let _:protocol::client::log::Line=<protocol::client::log::Line>::new(v::<protocol::client::CommittedEntry>(),v::<Option<String>>(),v::<Option<String>>(),v::<bool>());}}
{fn f(){let _:protocol::compat::Worded<()>=<protocol::client::schedules::Schedules>::note_archive(v::<&mut protocol::client::schedules::Schedules>(),v::<&str>(),v::<protocol::client::archive::ArchiveNote>());}}
{fn f(){let _:protocol::keys::ClusterKeys=<protocol::keys::ClusterKeys>::retiring(v::<&protocol::keys::ClusterKeys>(),v::<&protocol::keys::ClusterKeys>(),v::<std::time::Duration>());}}
{fn f(){let _:protocol::token::TokenId=<protocol::token::Token>::id(v::<&protocol::token::Token>());}}
{fn f(){let _:raft::archive::Catalogue=<raft::archive::Catalogue>::of_span(v::<&raft::archive::Origin>(),v::<(protocol::client::archive::Point,protocol::client::archive::Point,)>());}}
{fn f(){let _:raft::pipeline::digest_entries::Signed=<raft::pipeline::digest_entries::Signed>::command(v::<std::sync::Arc<str>>(),v::<raft::pipeline::digest_entries::Submission>());}}
{fn f(){let _:serde_json::Value=<protocol::client::log::Line>::to_json(v::<&protocol::client::log::Line>());}}
{fn f(){let _:std::io::Result<Vec<String>>=protocol::wire::pem::certificates(v::<&std::path::Path>());}}
{fn f(){let _:std::process::ExitCode=raft_client::command::main_with(v::<&[std::ffi::OsString]>(),v::<raft_client::command::ReadArchive>());}}
{fn f(){let _:usize=<raft::archive::Collected>::bytes(v::<&raft::archive::Collected>());}}
{fn f(){let _=protocol::client::access::Change::Grant(v::<String>(),v::<protocol::client::access::Rights>());}}
{fn f(){let _=protocol::client::access::Change::RevokeName(v::<String>(),v::<u64>());}}
{fn f(){let _=protocol::client::access::Change::RevokeToken(v::<protocol::token::TokenId>(),v::<u64>());}}
{fn f(){let _=protocol::client::access::Change::Trust(v::<Vec<String>>());}}
{fn f(){let _=protocol::client::log::Moment::Index(v::<u64>());}}
{fn f(){let _=protocol::client::log::Moment::Time(v::<u64>());}}
{fn f(){let _=protocol::client::log::NoMoment;}}
{fn f(){let _=protocol::client::operator::Request::Access;}}
{fn f(){let _=protocol::client::operator::Request::ChangeAccess{change:v::<protocol::client::access::Change>()};}}
{fn f(){let _=protocol::client::operator::Request::Entries{from:v::<u64>()};}}
{fn f(){let _=protocol::client::operator::Request::NoteArchive{schedule:v::<String>(),note:v::<Option<protocol::client::archive::ArchiveNote>>()};}}
{fn f(){let _=protocol::client::operator::Request::ReadVersion{version:v::<protocol::machine::versions::Version>(),path:v::<std::path::PathBuf>(),offset:v::<u64>()};}}
{fn f(){let _=protocol::client::operator::Request::VersionFiles{version:v::<protocol::machine::versions::Version>()};}}
{fn f(){let _=protocol::token::InvalidClaim::Call(v::<String>());}}
{fn f(){let _=protocol::token::InvalidClaim::EmptyPrefix;}}
{fn f(){let _=protocol::token::InvalidClaim::LikeId(v::<String>());}}
{fn f(){let _=protocol::token::InvalidClaim::Name(v::<String>());}}
{fn f(){let _=protocol::token::InvalidClaim::Role(v::<protocol::token::Role>());}}
{fn f(){let _=protocol::token::InvalidClaim::TooMuch;}}
{fn f(){let _=raft::archive::ArchiveError::Damaged{file:v::<std::path::PathBuf>(),what:v::<String>()};}}
{fn f(){let _=raft::archive::ArchiveError::Empty(v::<std::path::PathBuf>());}}
{fn f(){let _=raft::archive::ArchiveError::Gap{from:v::<u64>(),spans:v::<String>()};}}
{fn f(){let _=raft::archive::ArchiveError::Newer{file:v::<std::path::PathBuf>(),format:v::<u32>()};}}
{fn f(){let _=raft::archive::ArchiveError::NoVersion(v::<protocol::machine::versions::Version>());}}
{fn f(){let _=raft::archive::ArchiveError::Node(v::<protocol::client::operator::CallError>());}}
{fn f(){let _=raft::archive::ArchiveError::Outside{wanted:v::<String>(),spans:v::<String>()};}}
{fn f(){let _=raft::archive::ArchiveError::Rewritten(v::<u64>());}}
{fn f(){let _=raft::archive::ArchiveError::TwoClusters(v::<String>(),v::<String>());}}
{fn f(){let _=raft::archive::ArchiveError::Unlisted{directory:v::<std::path::PathBuf>(),source:v::<std::io::Error>()};}}
{fn f(){let _=raft::archive::ArchiveError::Write{directory:v::<std::path::PathBuf>(),what:v::<String>()};}}
{fn f(){let _=raft::pipeline::digest_entries::ExtraEvent::Access(v::<raft::pipeline::Reply<(std::sync::Arc<protocol::client::access::Access>,bool,)>>());}}
{fn f(){let _=raft::pipeline::digest_entries::ExtraEvent::Signed(v::<raft::pipeline::digest_entries::Signed>());}}
{fn f(){use protocol::client::log::Moment as It;match v::<protocol::client::log::Moment>(){It::Index{..}=>(),It::Time{..}=>(),}}}
{fn f<'a>(){let _:Option<protocol::machine::versions::Version>=<raft::archive::NewFile<'a>>::version(v::<&raft::archive::NewFile<'a>>());}}
{fn f<'a>(){let _:raft::archive::Name=<raft::archive::NewFile<'a>>::name(v::<&raft::archive::NewFile<'a>>());}}
{fn f<'a>(){let _:std::io::Result<()>=<raft::archive::NewFile<'a>>::write(v::<raft::archive::NewFile<'a>>(),v::<&mut std::fs::File>());}}
{fn f<'a>(){let _:std::io::Result<raft::archive::NewFile<'a>>=<raft::archive::NewFile<'a>>::of_backup(v::<&raft::archive::Origin>(),v::<&std::path::Path>());}}
{fn f<This:state_machine::machine::Machine>(){let _:()=<This as state_machine::machine::Machine>::follow_callers(v::<&mut This>(),v::<&state_machine::machine::Callers>());}}
use protocol::etcd::inquiry as _;
use protocol::etcd::inquiry::DEFAULT_HISTORY_BYTES as _;
use protocol::etcd::inquiry::Follow as _;
use protocol::etcd::inquiry::Frame as _;
use protocol::etcd::inquiry::HISTORY_MIB as _;
use protocol::etcd::inquiry::Inquiry as _;
use protocol::etcd::inquiry::Next as _;
use protocol::etcd::inquiry::Open as _;
use protocol::etcd::inquiry::Part as _;
use protocol::etcd::inquiry::Retention as _;
use protocol::etcd::inquiry::Scanned as _;
use protocol::etcd::inquiry::ranges as _;
use protocol::etcd::messages::HealthRequest as _;
use protocol::etcd::messages::HealthResponse as _;
use protocol::etcd::messages::MemberListRequest as _;
use protocol::keys::SOURCE_VARIABLE as _;
use protocol::level::PAUSES as _;
use protocol::level::RETENTION as _;
use protocol::machine::versions::FailedCheck as _;
use protocol::wire::net::resolve as _;
use raft::membership::identity::has_cluster as _;
use raft::process::FIRST_INDEX_VARIABLE as _;
use raft::process::MAX_FIRST_INDEX as _;
use state_machine::kv::ImportedLease as _;
use state_machine::kv::import as _;
{async fn f(){let _:std::io::Result<Vec<std::net::SocketAddr>>=protocol::wire::net::resolve(v::<&str>()).await;}}
{fn f()where protocol::etcd::inquiry::Follow:Clone+Default+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::etcd::inquiry::Frame:Clone+Default+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::etcd::inquiry::Inquiry:Clone+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::etcd::inquiry::Next:Clone+Copy+Default+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::etcd::inquiry::Open:Clone+Default+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::etcd::inquiry::Part:Clone+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::etcd::inquiry::Retention:Clone+Copy+Default+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::etcd::inquiry::Scanned:Clone+Default+PartialEq+Send+Sync+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::HealthRequest:Clone+Default+Eq+PartialEq+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::HealthResponse:Clone+Default+Eq+PartialEq+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::etcd::messages::MemberListRequest:Clone+Default+Eq+PartialEq+protocol::etcd::Json+std::fmt::Debug{}}
{fn f()where protocol::machine::versions::FailedCheck:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where state_machine::kv::ImportedLease:Send+Sync+std::fmt::Debug{}}
{fn f(){if let protocol::etcd::inquiry::Follow{is_for_client:it,..}=v::<&protocol::etcd::inquiry::Follow>(){let _:&bool=it;}}}
{fn f(){if let protocol::etcd::inquiry::Follow{request:it,..}=v::<&protocol::etcd::inquiry::Follow>(){let _:&protocol::etcd::HistoryRequest=it;}}}
{fn f(){if let protocol::etcd::inquiry::Frame{answer:it,..}=v::<&protocol::etcd::inquiry::Frame>(){let _:&protocol::etcd::messages::TxnResponse=it;}}}
{fn f(){if let protocol::etcd::inquiry::Frame{sizes:it,..}=v::<&protocol::etcd::inquiry::Frame>(){let _:&Vec<u64>=it;}}}
{fn f(){if let protocol::etcd::inquiry::Next{id:it,..}=v::<&protocol::etcd::inquiry::Next>(){let _:&u64=it;}}}
{fn f(){if let protocol::etcd::inquiry::Next{step:it,..}=v::<&protocol::etcd::inquiry::Next>(){let _:&u64=it;}}}
{fn f(){if let protocol::etcd::inquiry::Open{id:it,..}=v::<&protocol::etcd::inquiry::Open>(){let _:&Option<u64>=it;}}}
{fn f(){if let protocol::etcd::inquiry::Open{txn:it,..}=v::<&protocol::etcd::inquiry::Open>(){let _:&protocol::etcd::messages::TxnRequest=it;}}}
{fn f(){if let protocol::etcd::inquiry::Retention{bytes:it,..}=v::<&protocol::etcd::inquiry::Retention>(){let _:&u64=it;}}}
{fn f(){if let protocol::etcd::inquiry::Retention{first_revision:it,..}=v::<&protocol::etcd::inquiry::Retention>(){let _:&i64=it;}}}
{fn f(){if let protocol::etcd::inquiry::Retention{limit_bytes:it,..}=v::<&protocol::etcd::inquiry::Retention>(){let _:&Option<u64>=it;}}}
{fn f(){if let protocol::etcd::inquiry::Retention{misses:it,..}=v::<&protocol::etcd::inquiry::Retention>(){let _:&u64=it;}}}
{fn f(){if let protocol::etcd::inquiry::Retention{revision:it,..}=v::<&protocol::etcd::inquiry::Retention>(){let _:&i64=it;}}}
{fn f(){if let protocol::etcd::inquiry::Scanned{part:it,..}=v::<&protocol::etcd::inquiry::Scanned>(){let _:&Option<protocol::etcd::inquiry::Part>=it;}}}
{fn f(){if let protocol::etcd::inquiry::Scanned{revision:it,..}=v::<&protocol::etcd::inquiry::Scanned>(){let _:&i64=it;}}}
{fn f(){if let protocol::machine::agenda::Event{counted_until_ms:it,..}=v::<&protocol::machine::agenda::Event>(){let _:&Option<u64>=it;}}}
{fn f(){if let protocol::machine::agenda::Event{first_history_bytes:it,..}=v::<&protocol::machine::agenda::Event>(){let _:&Option<u64>=it;}}}
{fn f(){if let protocol::machine::agenda::Event{history_bytes:it,..}=v::<&protocol::machine::agenda::Event>(){let _:&Option<u64>=it;}}}
{fn f(){if let protocol::machine::versions::FailedCheck{boot:it,..}=v::<&protocol::machine::versions::FailedCheck>(){let _:&u64=it;}}}
{fn f(){if let protocol::machine::versions::FailedCheck{reason:it,..}=v::<&protocol::machine::versions::FailedCheck>(){let _:&String=it;}}}
{fn f(){if let protocol::machine::versions::FailedCheck{version:it,..}=v::<&protocol::machine::versions::FailedCheck>(){let _:&protocol::machine::versions::Version=it;}}}
{fn f(){let _:&&str=&protocol::keys::SOURCE_VARIABLE;}}
{fn f(){let _:&&str=&raft::process::FIRST_INDEX_VARIABLE;}}
{fn f(){let _:&protocol::level::Level=&protocol::level::PAUSES;}}
{fn f(){let _:&protocol::level::Level=&protocol::level::RETENTION;}}
{fn f(){let _:&std::ops::RangeInclusive<u64>=&protocol::etcd::inquiry::HISTORY_MIB;}}
{fn f(){let _:&u64=&protocol::etcd::inquiry::DEFAULT_HISTORY_BYTES;}}
{fn f(){let _:&u64=&raft::process::MAX_FIRST_INDEX;}}
{fn f(){let _:Option<protocol::machine::versions::FailedCheck>=<protocol::machine::versions::FailedCheck>::read(v::<&std::path::Path>());}}
{fn f(){let _:Vec<&mut protocol::etcd::messages::RangeResponse>=protocol::etcd::inquiry::ranges(v::<&mut protocol::etcd::messages::TxnResponse>());}}
{fn f(){let _:bool=<protocol::etcd::messages::RangeRequest>::is_in_key_order(v::<&protocol::etcd::messages::RangeRequest>());}}
{fn f(){let _:bool=raft::membership::identity::has_cluster(v::<&std::path::Path>());}}
{fn f(){let _:protocol::etcd::inquiry::Frame=<protocol::etcd::inquiry::Frame>::new(v::<protocol::etcd::messages::TxnResponse>(),v::<Vec<u64>>());}}
{fn f(){let _:protocol::etcd::inquiry::Scanned=<protocol::etcd::inquiry::Scanned>::new(v::<i64>(),v::<Option<protocol::etcd::inquiry::Part>>());}}
{fn f(){let _:state_machine::kv::ImportedLease=<state_machine::kv::ImportedLease>::new(v::<i64>(),v::<i64>(),v::<Vec<bytes::Bytes>>());}}
{fn f(){let _:std::cmp::Ordering=<protocol::etcd::messages::RangeRequest>::order(v::<&protocol::etcd::messages::RangeRequest>(),v::<&protocol::etcd::messages::KeyValue>(),v::<&protocol::etcd::messages::KeyValue>());}}
{fn f(){let _:std::io::Result<()>=<protocol::machine::versions::FailedCheck>::remove(v::<&std::path::Path>());}}
{fn f(){let _:std::io::Result<()>=<protocol::machine::versions::FailedCheck>::write(v::<&std::path::Path>(),v::<protocol::machine::versions::Version>(),v::<u64>(),v::<String>());}}
{fn f(){let _:u64=<protocol::etcd::inquiry::Open>::id(v::<&protocol::etcd::inquiry::Open>());}}
{fn f(){let _:u64=<protocol::etcd::inquiry::Retention>::limit_bytes(v::<&protocol::etcd::inquiry::Retention>());}}
{fn f(){let _:usize=<protocol::etcd::messages::RangeRequest>::most_pairs(v::<&protocol::etcd::messages::RangeRequest>());}}
{fn f(){let _=protocol::client::operator::Request::History{limit_mib:v::<Option<u64>>()};}}
{fn f(){let _=protocol::client::operator::Request::Rollout;}}
{fn f(){let _=protocol::etcd::inquiry::Inquiry::Close(v::<u64>());}}
{fn f(){let _=protocol::etcd::inquiry::Inquiry::Follow(v::<protocol::etcd::inquiry::Follow>());}}
{fn f(){let _=protocol::etcd::inquiry::Inquiry::Next(v::<protocol::etcd::inquiry::Next>());}}
{fn f(){let _=protocol::etcd::inquiry::Inquiry::Open(v::<protocol::etcd::inquiry::Open>());}}
{fn f(){let _=protocol::etcd::inquiry::Inquiry::Retention(v::<()>());}}
{fn f(){let _=protocol::etcd::inquiry::Part::Frame(v::<protocol::etcd::inquiry::Frame>());}}
{fn f(){let _=protocol::etcd::inquiry::Part::Measuring(v::<()>());}}
{fn f(){let _=protocol::etcd::inquiry::Part::Pairs(v::<bytes::Bytes>());}}
{fn f(){let _=protocol::etcd::inquiry::Part::Whole(v::<protocol::etcd::messages::TxnResponse>());}}
{fn f(){let _=protocol::etcd::messages::HealthRequest{service:v::<String>()};}}
{fn f(){let _=protocol::etcd::messages::HealthResponse{status:v::<u32>()};}}
{fn f(){let _=protocol::etcd::messages::MemberListRequest{linearizable:v::<bool>()};}}
{fn f(){let _=raft::pipeline::digest_entries::ExtraEvent::ClockStep(v());}}
{fn f(){let _=raft::pipeline::digest_entries::ExtraEvent::Rollout(v());}}
{fn f(a2:(impl std::iter::Iterator<Item=Result<protocol::etcd::messages::KeyValue,String>>+Send+'static)){let _:Result<Box<(dyn std::io::Read+Send)>,state_machine::machine::MachineError>=state_machine::kv::import(v::<(u64,u64,)>(),v::<&[state_machine::kv::ImportedLease]>(),a2);}}
{fn f<This:state_machine::kv::Engine>(){let _:()=<This as state_machine::kv::Engine>::keep_long_values_apart(v::<&mut This>());}}
{fn f<This:state_machine::kv::Engine>(){let _:_=<This as state_machine::kv::Engine>::pin(v::<&This>());}}
{fn f<This:state_machine::kv::Engine>(){let _:state_machine::kv::Pairs=<This as state_machine::kv::Engine>::pairs_in(v::<&This>(),v(),v());}}
use protocol::wire::server_provider as _;
{fn f(){let _:_=protocol::wire::server_provider();}}
use protocol::wire::lent as _;
{fn f<This:raft::wal::DiskFile>(){let _:std::io::Result<()>=<This as raft::wal::DiskFile>::write_past_cache(v::<&This>(),v::<&[u8]>(),v::<u64>());}}
use protocol::task as _;
use protocol::task::spawn as _;
use protocol::task::spawn_blocking as _;
{fn f(a0:(impl std::future::Future<Output=()>+Send+'static)){let _:_=protocol::task::spawn(a0);}}
{fn f<T>(a0:(impl std::ops::FnOnce()->T+Send+'static))where T:Send+'static{let _:_=protocol::task::spawn_blocking::<T>(a0);}}
use protocol::client::access::Granted as _;
use protocol::compat::lacks_effect as _;
use protocol::level::SOUND_TABLES as _;
use protocol::machine::inspection as _;
use protocol::machine::inspection::Inspection as _;
use protocol::machine::inspection::QUERY as _;
use protocol::machine::inspection::Unfit as _;
use protocol::machine::inspection::WorkKind as _;
use protocol::wire::certificate as _;
use protocol::wire::certificate::Certificate as _;
use protocol::wire::certificate::Flaw as _;
use protocol::wire::certificate::shown_time as _;
use state_machine::CHECKED_VARIABLE as _;
use state_machine::WARNINGS_QUERY as _;
{fn f()where protocol::client::access::Granted:Clone+Eq+PartialEq+std::fmt::Debug{}}
{fn f()where protocol::machine::inspection::Inspection:Clone+Default+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::inspection::Unfit:Clone+Eq+PartialEq+Send+Sync+serde::Serialize+std::fmt::Debug{}}
{fn f()where protocol::machine::inspection::WorkKind:Clone+Copy+Eq+Ord+PartialEq+PartialOrd+Send+Sync+serde::Serialize+std::fmt::Debug+std::fmt::Display{}}
{fn f()where protocol::wire::certificate::Flaw:Clone+Copy+Eq+PartialEq+Send+Sync+std::error::Error+std::fmt::Debug+std::fmt::Display{}}
{fn f(){if let protocol::client::access::Access{monitors:it,..}=v::<&protocol::client::access::Access>(){let _:&std::collections::BTreeSet<String>=it;}}}
{fn f(){if let protocol::machine::inspection::Inspection{left_out:it,..}=v::<&protocol::machine::inspection::Inspection>(){let _:&u64=it;}}}
{fn f(){if let protocol::machine::inspection::Inspection{unfit:it,..}=v::<&protocol::machine::inspection::Inspection>(){let _:&Vec<protocol::machine::inspection::Unfit>=it;}}}
{fn f(){if let protocol::machine::inspection::Unfit{count:it,..}=v::<&protocol::machine::inspection::Unfit>(){let _:&u64=it;}}}
{fn f(){if let protocol::machine::inspection::Unfit{kind:it,..}=v::<&protocol::machine::inspection::Unfit>(){let _:&protocol::machine::inspection::WorkKind=it;}}}
{fn f(){if let protocol::machine::inspection::Unfit{name:it,..}=v::<&protocol::machine::inspection::Unfit>(){let _:&String=it;}}}
{fn f(){if let protocol::machine::inspection::Unfit{reason:it,..}=v::<&protocol::machine::inspection::Unfit>(){let _:&String=it;}}}
{fn f(){let _:&&str=&protocol::machine::inspection::QUERY;}}
{fn f(){let _:&&str=&state_machine::CHECKED_VARIABLE;}}
{fn f(){let _:&&str=&state_machine::WARNINGS_QUERY;}}
{fn f(){let _:&protocol::level::Level=&protocol::level::SOUND_TABLES;}}
{fn f(){let _:Option<protocol::client::access::Granted>=<protocol::client::access::Access>::rights_of(v::<&protocol::client::access::Access>(),v::<&str>());}}
{fn f(){let _:Option<u64>=<protocol::token::Token>::valid_until_s(v::<&protocol::token::Token>(),v::<&protocol::keys::ClusterKeys>());}}
{fn f(){let _:Result<protocol::token::Token,protocol::token::InvalidClaim>=<protocol::token::Token>::monitor(v::<&protocol::keys::ClusterKeys>(),v::<&str>(),v::<std::time::Duration>());}}
{fn f(){let _:String=<protocol::token::Token>::role_name(v::<&protocol::token::Token>());}}
{fn f(){let _:String=protocol::wire::certificate::shown_time(v::<u64>());}}
{fn f(){let _:bool=<protocol::token::Token>::is_monitor(v::<&protocol::token::Token>());}}
{fn f(){let _:bool=protocol::compat::lacks_effect(v::<&str>(),v::<&str>());}}
{fn f(){let _:protocol::level::Level=<protocol::client::access::Change>::level(v::<&protocol::client::access::Change>());}}
{fn f(){let _:protocol::machine::inspection::Unfit=<protocol::machine::inspection::Unfit>::new(v::<protocol::machine::inspection::WorkKind>(),v::<&str>(),v::<String>());}}
{fn f(){let _:protocol::token::Role=<protocol::token::Token>::role(v::<&protocol::token::Token>());}}
{fn f(){let _:u64=<protocol::token::Token>::made_ms(v::<&protocol::token::Token>());}}
{fn f(){let _=protocol::client::access::Change::GrantMonitor(v::<String>());}}
{fn f(){let _=protocol::client::access::Granted::Monitor;}}
{fn f(){let _=protocol::client::access::Granted::Rights(v::<protocol::client::access::Rights>());}}
{fn f(){let _=protocol::client::operator::Request::Calls;}}
{fn f(){let _=protocol::client::operator::Request::ForceUpgrade{version:v::<protocol::machine::versions::Version>(),user:v::<String>(),objection:v::<String>()};}}
{fn f(){let _=protocol::machine::inspection::WorkKind::Effect;}}
{fn f(){let _=protocol::machine::inspection::WorkKind::Outcome;}}
{fn f(){let _=protocol::machine::inspection::WorkKind::Timer;}}
{fn f(){let _=protocol::wire::certificate::Flaw::Early(v::<u64>());}}
{fn f(){let _=protocol::wire::certificate::Flaw::Expired(v::<u64>());}}
{fn f(){let _=protocol::wire::certificate::Flaw::Extension;}}
{fn f(){let _=protocol::wire::certificate::Flaw::Key;}}
{fn f(){let _=protocol::wire::certificate::Flaw::NoAuthority;}}
{fn f(){let _=protocol::wire::certificate::Flaw::NoSigning;}}
{fn f(){let _=protocol::wire::certificate::Flaw::NotForClients;}}
{fn f(){let _=protocol::wire::certificate::Flaw::Unreadable;}}
{fn f(){use protocol::client::access::Granted as It;match v::<protocol::client::access::Granted>(){It::Monitor{..}=>(),It::Rights{..}=>(),}}}
{fn f<'a>(){let _:Option<&'a str>=<protocol::wire::certificate::Certificate<'a>>::common_name(v::<protocol::wire::certificate::Certificate<'a>>());}}
{fn f<'a>(){let _:Option<protocol::wire::certificate::Flaw>=<protocol::wire::certificate::Certificate<'a>>::flaw_as_authority(v::<protocol::wire::certificate::Certificate<'a>>(),v::<u64>());}}
{fn f<'a>(){let _:Option<u64>=<protocol::wire::certificate::Certificate<'a>>::not_after_s(v::<protocol::wire::certificate::Certificate<'a>>());}}
{fn f<'a>(){let _:String=<protocol::wire::certificate::Certificate<'a>>::shown_name(v::<protocol::wire::certificate::Certificate<'a>>());}}
{fn f<'a>(){let _:bool=<protocol::wire::certificate::Certificate<'a>>::may_sign_certificates(v::<protocol::wire::certificate::Certificate<'a>>());}}
{fn f<'a>(){let _:protocol::wire::certificate::Certificate<'a>=protocol::wire::certificate::Certificate(v::<&'a [u8]>());}}
{fn f<'a>(){let _:u64=<protocol::wire::certificate::Certificate<'a>>::not_before_s(v::<protocol::wire::certificate::Certificate<'a>>());}}
{fn f<'a>(){let _:usize=<protocol::wire::certificate::Certificate<'a>>::most_intermediates(v::<protocol::wire::certificate::Certificate<'a>>());}}
{fn f<This:state_machine::bindings::program::Performer>(){let _:std::sync::mpsc::Receiver<protocol::machine::agenda::Attempt>=<This as state_machine::bindings::program::Performer>::begin_try(v::<&mut This>(),v::<protocol::machine::agenda::Effect>(),v::<u32>(),v::<&std::sync::Arc<std::sync::atomic::AtomicU32>>(),v::<state_machine::machine::Attachment>(),v::<Option<protocol::machine::versions::Version>>());}}
{fn f(){if let protocol::machine::calls::Description{lacks_program:it,..}=v::<&protocol::machine::calls::Description>(){let _:&Option<String>=it;}}}
{fn f(){if let raft::archive::Restored{has_results:it,..}=v::<&raft::archive::Restored>(){let _:&bool=it;}}}
{fn f(){let _=protocol::machine::calls::Call::Order(v());}}
{fn f(){if let protocol::client::archive::Stretch{has_tables:it,..}=v::<&protocol::client::archive::Stretch>(){let _:&bool=it;}}}
{fn f(){if let protocol::client::archive::Stretch{runs_once:it,..}=v::<&protocol::client::archive::Stretch>(){let _:&bool=it;}}}
{fn f(){if let raft::archive::Collected{runs_once:it,..}=v::<&raft::archive::Collected>(){let _:&Option<bool>=it;}}}
{fn f(){if let raft::archive::Restored{has_all_results:it,..}=v::<&raft::archive::Restored>(){let _:&bool=it;}}}
{fn f(){let _=raft::pipeline::digest_entries::ExtraEvent::AskOnlyRepeats(v::<raft::pipeline::Reply<Option<bool>>>());}}
{fn f(){if let protocol::compat::Capabilities{takes_observing_calls:it,..}=v::<&protocol::compat::Capabilities>(){let _:&bool=it;}}}
{fn f(){let _=protocol::client::operator::Request::Edit{edit:v::<protocol::client::archive::Base64>()};}}
{fn f(){let _=protocol::client::operator::Request::Functions;}}
{fn f(){let _=protocol::client::operator::Request::PurgeLog{entry:v::<u64>(),waits_for_archives:v::<bool>()};}}
{fn f(){let _=protocol::client::operator::Request::PurgeState{entry:v::<u64>()};}}
{fn f(){let _=protocol::machine::calls::Call::AwaitAttempt(v::<u64>());}}
{fn f(){let _=protocol::machine::calls::Call::AwaitWrites(v::<u64>());}}
{fn f(){let _=protocol::machine::calls::Call::Functions(v::<bool>());}}
{fn f(){let _=raft::pipeline::digest_entries::ExtraEvent::ForgetResults(v::<raft::consensus::Index>(),v::<raft::pipeline::Reply<()>>());}}
use protocol::large_file::Paced as _;
use raft::archive::Shelf as _;
{fn f(){if let protocol::client::archive::ArchiveNote{others:it,..}=v::<&protocol::client::archive::ArchiveNote>(){let _:&Vec<String>=it;}}}
{fn f(){let _:&raft::archive::Catalogue=<raft::archive::Archive>::files(v::<&raft::archive::Archive>());}}
{fn f(){let _:()=<raft::archive::Catalogue>::add_named(v::<&mut raft::archive::Catalogue>(),v::<&str>());}}
{fn f(){let _:()=<raft::archive::Catalogue>::follow(v::<&mut raft::archive::Catalogue>(),v::<&raft::archive::Catalogue>(),v::<raft::archive::Catalogue>());}}
{fn f(){let _:Option<u64>=<protocol::client::archive::ArchiveNote>::behind_ms(v::<&protocol::client::archive::ArchiveNote>(),v::<u64>());}}
{fn f(){let _:Result<raft::archive::Archive,raft::archive::ArchiveError>=<raft::archive::Archive>::on(v::<Box<(dyn raft::archive::Shelf)>>(),v::<&std::path::Path>(),v::<raft::archive::Catalogue>());}}
{fn f(){let _:Result<raft::archive::Catalogue,raft::archive::ArchiveError>=<raft::archive::Catalogue>::of_one_cluster(v::<raft::archive::Catalogue>());}}
{fn f(){let _=protocol::client::operator::Request::Brakes;}}
{fn f(){let _=protocol::client::operator::Request::EntriesToArchive{from:v::<u64>()};}}
{fn f(){let _=protocol::client::operator::Request::LaterEffects{offset:v::<u64>()};}}
{fn f(){let _=protocol::client::operator::Request::NoteUser{user:v::<String>(),what:v::<String>()};}}
{fn f(){let _=protocol::client::operator::Request::Pause{function:v::<Option<String>>(),user:v::<String>()};}}
{fn f(){let _=protocol::client::operator::Request::ReleaseEffect{id:v::<String>()};}}
{fn f(){let _=protocol::client::operator::Request::Resume{function:v::<Option<String>>(),user:v::<String>()};}}
{fn f(){let _=protocol::client::operator::Request::Rollback{to:v::<Option<protocol::machine::versions::Version>>(),is_forced:v::<bool>(),user:v::<String>()};}}
{fn f(){let _=protocol::client::operator::Request::TryVersion{version:v::<protocol::machine::versions::Version>()};}}
{fn f(){let _=raft::archive::ArchiveError::OutOfReach{file:v::<std::path::PathBuf>(),why:v::<String>()};}}
{fn f(){let _=raft::pipeline::digest_entries::ExtraEvent::Brakes(v());}}
{fn f(){let _=raft::pipeline::digest_entries::ExtraEvent::ReleaseEffect(v::<String>(),v::<raft::pipeline::Reply<protocol::compat::Worded<protocol::client::effects::EffectsAnswer>>>());}}
{fn f<'a>(){let _:protocol::large_file::Paced<'a>=<protocol::large_file::Paced<'a>>::new(v::<&'a std::fs::File>());}}
{fn f<'a>(a0:(impl std::io::Read)){let _:std::io::Result<u64>=<protocol::large_file::Paced<'a>>::copy(a0,v::<&'a std::fs::File>());}}
{fn f<This:raft::archive::Shelf>(){let _:()=<This as raft::archive::Shelf>::expect(v::<&This>(),v::<&mut (dyn std::iter::Iterator<Item=String>)>());}}
{fn f<This:raft::archive::Shelf>(){let _:std::io::Result<Box<(dyn std::io::Read+Send)>>=<This as raft::archive::Shelf>::open(v::<&This>(),v::<&str>());}}
{fn f<This:state_machine::bindings::program::Performer>(){let _:()=<This as state_machine::bindings::program::Performer>::begin_job(v::<&mut This>(),v());}}
}
